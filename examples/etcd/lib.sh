# Shared by the scripts that act on one etcd member. $1 is the member's directory, which setup.sh created.
. "$(dirname "$0")/../local/lib.sh"

server=$1
conf=$server/etcd.yaml
value() { sed -n "s/^$1: //p" "$conf"; }
name=$(value name)

# ctl_at ENDPOINTS COMMAND… runs etcdctl against the given members.
ctl_at() { at=$1; shift; etcdctl --endpoints "$at" --command-timeout 5s "$@"; }

# healthy succeeds if the member can serve a quorum read.
healthy() { curl --silent --max-time 2 "$(value advertise-client-urls)/health" | grep -q '"health": *"true"'; }

# In production, use "systemctl stop etcd" and "systemctl start etcd".
stop_server() { "$service" stop "$server/etcd"; }
start_server() { "$service" start "$server/etcd"; }
