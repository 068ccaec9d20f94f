#!/bin/sh
# Starts the servers in the directory $DIR and their agents. Each server uses the program that install-redis has chosen for it.
set -eu
here=$(cd "$(dirname "$0")" && pwd)
DIR=$(cd "${DIR:?set it to the directory that setup.sh created}" && pwd)

for server in "$DIR"/redis-*; do
  if [ ! -e "/proc/$(cat "$server/manager.pid" 2>/dev/null)/exe" ]; then
    PATH=$server/bin:$PATH setsid "$here/../redis/service-manager" "$server" </dev/null >/dev/null 2>&1 &
    echo $! >"$server/manager.pid"
  fi
done
exec "$here/../redis/start.sh"
