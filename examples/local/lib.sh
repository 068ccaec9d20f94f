# Shared by the examples that run a whole cluster on one machine, in the directory $DIR.

here=$(cd "$(dirname "$0")" && pwd)
examples=$(dirname "$here")
service=$examples/local/service
ETCD=${ETCD:-http://127.0.0.1:7420}            # where the agents register: the etcd of the control plane
LEASE_TTL=${LEASE_TTL:-15s}                    # how long a dead agent may go unnoticed
BIN=${BIN:-$examples/../bin}

fail() { echo "$*" >&2; exit 1; }
word() { echo "$2" | cut -d ' ' -f "$1"; }

# note EVENT appends a line to $server/history. The line ends with the action's ID, or with "manual" outside an action.
note() { echo "$(date -u +%Y-%m-%dT%H:%M:%SZ) $1 ${REPLICANTE_ACTION_ID:-manual}" >>"${server:?}/history"; }

# until_true SECONDS COMMAND… retries the command until it succeeds, and fails after SECONDS.
until_true() {
  deadline=$(($(date +%s) + $1)); shift
  while ! "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 0.2
  done
}

# create_dir creates $DIR. It fails if $DIR already contains a cluster.
create_dir() {
  mkdir -p "${DIR:?set it to a directory to create, such as DIR=/tmp/demo}"
  DIR=$(cd "$DIR" && pwd)
  [ ! -e "$DIR/requests" ] || fail "$DIR already has a cluster"
  mkfifo "$DIR/requests"
}

# as_user USER prints a command prefix that switches from root to USER. It prints nothing if the caller is not root.
as_user() { [ "$(id -u)" != 0 ] || echo "setpriv --reuid $1 --regid $1 --init-groups"; }

# add_redis DIRECTORY PORT PRIMARY_PORT configures a Redis server. The server is a replica unless the two ports are equal.
add_redis() {
  mkdir "$1"
  printf '%s\n' 'bind 127.0.0.1' "port $2" "dir \"$1\"" 'save 3600 1' 'save 300 100' 'repl-diskless-sync-delay 0' >"$1/redis.conf"
  [ "$2" = "$3" ] || echo "replicaof 127.0.0.1 $3" >>"$1/redis.conf"
  echo "exec redis-server '$1/redis.conf'" >"$1/redis.service"
  echo "redis-cli -p $2 PING | grep -q PONG" >"$1/redis.ready"
}

# add_agent DIRECTORY CLUSTER PORT [ATTRIBUTES] writes the config file of a node's agent.
# Standard input provides the rest of the file, such as the sections datastore and actions.
add_agent() {
  {
    echo "node: {id: $(basename "$1"), cluster: $2${4:+, attributes: $4}}"
    echo "api: {listen: \"127.0.0.1:$3\"}"
    echo "etcd: {endpoints: [\"$ETCD\"], lease_ttl: $LEASE_TTL}"
    echo "data_dir: \"$1/agent\""
    cat
  } >"$1/agent.yaml"
  echo "exec '$BIN/repliagent' --config '$1/agent.yaml'" >"$1/agent.service"
}

start_manager() {
  DIR=$(cd "${DIR:?set it to the directory that setup.sh created}" && pwd)
  "$service" is-active "$DIR/manager" || setsid -f "$examples/local/service-manager" "$DIR" </dev/null >/dev/null 2>&1
}

# each VERB NAME starts, stops or kills the service of that name on every node.
each() {
  for unit in "${DIR:?set it to the directory that setup.sh created}"/*/"$2.service"; do
    "$service" "$1" "${unit%.service}"
  done
}
