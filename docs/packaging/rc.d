#!/bin/sh
# Starts tcpmon-agent at boot on FreeBSD, as the user tcpmon. daemon(8) restarts it and logs to syslog.

# PROVIDE: tcpmon_agent
# REQUIRE: LOGIN
# KEYWORD: shutdown

. /etc/rc.subr

name=tcpmon_agent
rcvar=tcpmon_agent_enable
load_rc_config $name
: "${tcpmon_agent_enable:=NO}"
: "${tcpmon_agent_args:=--data /var/db/tcpmon/agent}"

pidfile=/var/run/$name.pid
command=/usr/sbin/daemon
command_args="-f -r -P $pidfile -T tcpmon-agent -u tcpmon /usr/local/bin/tcpmon-agent $tcpmon_agent_args"

run_rc_command "$1"
