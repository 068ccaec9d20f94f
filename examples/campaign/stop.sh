#!/bin/sh
# Stops the agents and the servers in the directory $DIR.
exec "$(dirname "$0")/../redis/stop.sh"
