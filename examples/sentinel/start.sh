#!/bin/sh
# Starts what setup.sh has configured in the directory $DIR, unless it is running.
set -eu
. "$(dirname "$0")/../local/lib.sh"
start_manager
each start redis
each start sentinel
each start agent
