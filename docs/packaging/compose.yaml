# Builds and starts a manager, or an agent if you name that service. See "Containers" in README.md in this directory.
name: tcpmon

services:
  manager:
    container_name: tcpmon
    hostname: tcpmon
    build:
      context: ../..
      dockerfile: docs/packaging/Containerfile
      target: manager
      args: &build-args
        # With the version in its tag, an upgrade never reuses an image whose Rust is too old.
        BUILDER: docker.io/library/rust:1.100-slim-trixie
    restart: always # the programs exit if they were started before the host had a name server
    volumes:
      - manager:/data
    ports:
      - "65434:65434"           # for agents
      - "127.0.0.1:65430:65430" # the public view of the page, without a login
      - "65431:65431"           # the whole page; closed until `up --share` has created its token
    sysctls: &allow-ping
      - net.ipv4.ping_group_range=65532 65532

  agent:
    profiles: [agent]
    container_name: tcpmon-agent
    build:
      context: ../..
      dockerfile: docs/packaging/Containerfile
      target: agent
      args: *build-args
    restart: always
    environment:
      - TCPMON_INVITATION # needed only for the first start
    volumes:
      - agent:/data
    sysctls: *allow-ping

networks:
  default:
    name: tcpmon

volumes:
  manager:
    name: tcpmon
  agent:
    name: tcpmon-agent
