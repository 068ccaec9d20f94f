# Shared by the scripts that act on one Redis server. $1 is the server's directory, which setup.sh created.
. "$(dirname "$0")/../local/lib.sh"

server=$1
conf=$server/redis.conf
before=$conf.before-${REPLICANTE_RUN_ID:?run this script from a playbook} # the config file as it was before this run

cli() { redis-cli -h 127.0.0.1 -p "$(sed -n 's/^port //p' "$conf")" "$@" | tr -d '\r'; }
