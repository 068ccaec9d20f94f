#!/bin/sh
# Stops the agents and the servers in the directory $DIR.
set -eu
. "$(dirname "$0")/../local/lib.sh"
each stop agent
each stop patroni
for file in "$DIR"/pg-*/data/postmaster.pid; do # in maintenance mode, Patroni leaves PostgreSQL running
  if [ -e "$file" ] && kill -s QUIT "$(head -n 1 "$file")"; then until_true 60 test ! -e "$file" || echo "$file is still there" >&2; fi
done
each stop etcd
"$service" stop "$DIR/manager"
