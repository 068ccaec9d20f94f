#!/bin/sh
# Starts the servers and agents that setup.sh configured in the directory $DIR. Running services are not restarted.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager
each start etcd
each start agent
