#!/bin/sh
# Starts Redis as its own user. Options or a config file alone stand for redis-server. As in the official image, protected mode is off by
# default; that image has it compiled in, and this one adds an argument if there is no config file.
set -e
case $1 in -* | *.conf) set -- redis-server "$@" ;; esac
[ "$1" = redis-server ] || exec "$@"
if [ "$(id -u)" = 0 ]; then
  find . ! -user redis -exec chown redis {} +
  exec setpriv --reuid redis --regid redis --clear-groups "$0" "$@"
fi
umask 0077
case ${2:--} in -*) shift && set -- redis-server --protected-mode no "$@" ;; esac
exec "$@"
