#!/bin/sh
# Stands in for `nmap -sn` in the guide's home network. The scan includes the router and the NAS, which are targets already.
cat <<'END'
Starting Nmap 7.93 ( https://nmap.org ) at 2027-01-04 16:15 UTC
Nmap scan report for _gateway (192.168.1.1)
Host is up (0.000073s latency).
MAC Address: 22:78:E0:95:6D:80 (Unknown)
Nmap scan report for 192.168.1.7
Host is up (0.000013s latency).
MAC Address: 86:D2:68:7B:CD:7B (Unknown)
Nmap scan report for 192.168.1.20
Host is up (0.000094s latency).
MAC Address: 62:7F:8C:18:9F:B5 (Unknown)
Nmap scan report for laptop.lan (192.168.1.34)
Host is up (0.000025s latency).
MAC Address: 66:72:8E:92:3C:D9 (Unknown)
Nmap scan report for 192.168.1.50
Host is up (0.000043s latency).
MAC Address: 8E:07:FD:8E:6E:EA (Unknown)
Nmap scan report for 192.168.1.5
Host is up.
Nmap done: 256 IP addresses (6 hosts up) scanned in 27.97 seconds
END
