#!/bin/sh
# Stops the agents and the servers in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
each stop agent
each stop postgresql
"$service" stop "$DIR/manager"
