# Functions of the scripts that put a whole cluster on one machine, in the directory $DIR.

here=$(cd "$(dirname "$0")" && pwd)
examples=$(dirname "$here")
service=$examples/local/service
ETCD=${ETCD:-http://127.0.0.1:7420}            # where the agents register: the etcd of the control plane
LEASE_TTL=${LEASE_TTL:-5s}                     # how long a dead agent may go unnoticed
BIN=${BIN:-$examples/../bin}

fail() { echo "$*" >&2; exit 1; }
word() { echo "$2" | cut -d ' ' -f "$1"; }

# until_true SECONDS COMMAND… repeats the command until it succeeds, and fails after the time.
until_true() {
  deadline=$(($(date +%s) + $1)); shift
  while ! "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 0.2
  done
}

# create_dir creates $DIR. It refuses one that already has a cluster.
create_dir() {
  mkdir -p "${DIR:?set it to a directory to create, such as DIR=/tmp/demo}"
  DIR=$(cd "$DIR" && pwd)
  [ ! -e "$DIR/requests" ] || fail "$DIR already has a cluster"
  mkfifo "$DIR/requests"
}

# as_user USER prints the words that make root run a command as that user. Other users run the servers themselves.
as_user() { [ "$(id -u)" != 0 ] || echo "setpriv --reuid $1 --regid $1 --init-groups"; }

# add_agent DIRECTORY CLUSTER PORT configures the agent of a node. Its actions and its probe are on standard input.
add_agent() {
  {
    echo "node: {id: $(basename "$1"), cluster: $2}"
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
