#!/bin/sh
# Starts what setup.sh has configured in the directory $DIR, unless it is running.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager
each start etcd
each start patroni
each start agent
