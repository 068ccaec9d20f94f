# Functions of the other scripts for one member. $1 is its directory, as created by setup.sh.

server=$1
conf=$server/mongod.conf
name=$(basename "$server")
uri="mongodb://127.0.0.1:$(sed -n 's/^ *port: //p' "$conf")/?directConnection=true&serverSelectionTimeoutMS=5000"

# js runs JavaScript on this member. Each call takes about a second of processor time: what waits for something does so in one call.
# It logs in if the step has the arguments user and password. They stay in the environment: every user can read a command line.
js() {
  mongosh --quiet --norc "$uri" --eval "
    if (process.env.REPLICANTE_ARG_USER) db.getSiblingDB('admin').auth(process.env.REPLICANTE_ARG_USER, process.env.REPLICANTE_ARG_PASSWORD);
    $1"
}

fail() { echo "$*" >&2; exit 1; }

# note EVENT writes a line to the history of the member, with the id of the action, or "manual" outside of an action.
note() { echo "$(date -u +%Y-%m-%dT%H:%M:%SZ) $1 ${REPLICANTE_ACTION_ID:-manual}" >>"$server/history"; }

# until_true SECONDS COMMAND… repeats the command until it succeeds, and fails after the time.
until_true() {
  deadline=$(($(date +%s) + $1)); shift
  while ! "$@" >/dev/null 2>&1; do
    [ "$(date +%s)" -lt "$deadline" ] || return 1
    sleep 0.1
  done
}

# running succeeds while there is a process of the member.
running() { [ -e "/proc/$(cat "$server/mongod.pid" 2>/dev/null || echo none)/exe" ]; }

# stop_server and start_server do what "systemctl stop" and "systemctl start" do.
stop_server() {
  gone() { ! running; }
  kill "$(cat "$server/mongod.pid" 2>/dev/null || echo none)" 2>/dev/null || true
  until_true 60 gone || fail "$name does not stop; see $server/mongod.log"
}
start_server() {
  note start
  timeout 30 sh -c 'echo start >"$1"' sh "$server/requests" || fail "the service manager does not answer; see start.sh"
}
