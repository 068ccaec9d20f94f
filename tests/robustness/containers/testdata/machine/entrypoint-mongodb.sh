#!/bin/bash
# Starts MongoDB as its own user, on all addresses. MONGO_INITDB_ROOT_USERNAME and _PASSWORD turn logins on, and create that user in a new database.
set -e
[[ $1 != -* ]] || set -- mongod "$@"
[[ $1 == mongod ]] || exec "$@"
if ((EUID == 0)); then
  find /data/db /data/configdb ! -user mongodb -exec chown mongodb {} +
  exec setpriv --reuid mongodb --regid mongodb --clear-groups "$0" "$@"
fi
if [[ $MONGO_INITDB_ROOT_USERNAME && $MONGO_INITDB_ROOT_PASSWORD ]]; then
  set -- "$@" --auth
  if [[ ! -e /data/db/WiredTiger ]]; then
    mongod --bind_ip 127.0.0.1 --fork --logpath /tmp/first-start.log
    mongo --quiet admin --eval "db.createUser({user: '$MONGO_INITDB_ROOT_USERNAME', pwd: '$MONGO_INITDB_ROOT_PASSWORD', roles: ['root']})"
    mongod --shutdown
  fi
fi
[[ $* == *--bind_ip* ]] || set -- "$@" --bind_ip_all
exec "$@"
