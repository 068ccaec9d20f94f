#!/bin/bash
# Defines the commands that run and judge one server. $KIND says what defines its container: docker, podman, compose or quadlet.
# $NAME is the server's name, and $ADDRESS is the machine's address. The files of the server are in /srv/$NAME.
# shellcheck disable=SC2086 # the settings are lists of words
: "${NAME:=shop}"
registry=registry.test:5000
case $KIND in docker | compose) engine=docker ;; *) engine=podman ;; esac

# These are the settings of a sound Redis. A test changes some, and calls start or define, which keep them for later commands.
use() {
  NAME=$1 home=/srv/$1
  IMAGE=redis:7.2.8 ARGS='--appendonly yes' VARIABLES='' PORT=6379 MOUNTS=/srv/$NAME/data:/data TMPFS='' NETWORK='' POLICY=always STOP_TIMEOUT=600
  LINE='' # another line of a quadlet
  case $KIND in compose) container=$NAME-db-1 ;; *) container=$NAME ;; esac
  # shellcheck disable=SC1091 # define writes this file
  [[ ! -e $home/settings ]] || . "$home/settings"
}
use "$NAME"

postgres() { IMAGE=postgres:$1 ARGS='' VARIABLES=POSTGRES_PASSWORD=secret PORT=5432 MOUNTS=$home/data:/var/lib/postgresql/data; }

# from_file lets Redis read a config file that is mounted alone.
from_file() {
  mkdir -p "$home"
  printf '%s\n' 'protected-mode no' 'appendonly yes' >"$home/redis.conf"
  ARGS=/etc/redis.conf MOUNTS+=" $home/redis.conf:/etc/redis.conf"
}

# slow_save SECONDS makes Redis keep its data only by saves, which take that long.
slow_save() { ARGS="--save 3600 1 --rdb-key-save-delay $(($1 * 10000))"; }

install_product() {
  cp /srv/replicante/{replicore,repliagent,replictl} /usr/bin
  cp "$SHARED"/deploy/systemd/*.service /usr/lib/systemd/system
  sed -f "$SHARED"/deploy/systemd/{instance.sed,repliagent.service} >/usr/lib/systemd/system/repliagent@.service
  cp -r "$SHARED"/deploy/{sysusers.d,tmpfiles.d} /usr/lib
  systemd-sysusers
  systemd-tmpfiles --create
  systemctl -q unmask systemd-logind
  # No name server listens there, so an unknown name fails at once. Redis would hang while it waits for an answer.
  printf '%s\n' "nameserver $ADDRESS" 'options timeout:1 attempts:1' >/etc/resolv.conf
  if [[ $engine == docker ]]; then
    systemctl -q enable --now docker.socket docker
  else # Only Docker turns this filter on, unless the kernel has it built in. It keeps Podman's containers from their own published ports.
    echo '-net.bridge.bridge-nf-call-iptables = 0' >/etc/sysctl.d/podman.conf
    sysctl -qep /etc/sysctl.d/podman.conf
  fi
  [[ $KIND != podman ]] || systemctl -q enable --now podman-restart
}

# each FORMAT WORDS prints the format for each word.
each() {
  # shellcheck disable=SC2059 # the argument is the format
  (($# < 2)) || printf -- "$1" "${@:2}"
}

# define writes the definition, and leaves a running container as it is.
define() {
  declare -p IMAGE ARGS VARIABLES PORT MOUNTS TMPFS NETWORK POLICY STOP_TIMEOUT LINE | sed 's/^declare --/declare -g/' >"$home/settings"
  case $IMAGE in redis*) ports=$PORT:6379 ;; *) ports=$PORT:$PORT ;; esac
  case $KIND in
    compose) cat >"$home/compose.yaml" <<EOF ;;
services:
  db:
    image: $registry/$IMAGE
    ${ARGS:+command: $ARGS}
    environment: [$(each '"%s", ' $VARIABLES)]
    ports: ["$ports"]
    volumes: [$(each '"%s", ' $MOUNTS)]
    tmpfs: [$TMPFS]
    restart: "$POLICY"
    ${STOP_TIMEOUT:+stop_grace_period: ${STOP_TIMEOUT}s}
${NETWORK:+networks: {default: {name: $NETWORK, external: true\}\}}
EOF
    quadlet)
      mkdir -p /etc/containers/systemd
      {
        printf '%s\n' '[Container]' "ContainerName=$NAME" "Image=$registry/$IMAGE" "PublishPort=$ports" ${ARGS:+"Exec=$ARGS"} $LINE
        each 'Environment=%s\n' $VARIABLES; each 'Volume=%s\n' $MOUNTS; each 'Tmpfs=%s\n' $TMPFS; each 'Network=%s\n' $NETWORK
        each 'StopTimeout=%s\n[Service]\nTimeoutStopSec=11min\n' $STOP_TIMEOUT
        [[ $POLICY == no ]] || printf '%s\n' '[Service]' Restart=always RestartSec=1 '[Install]' WantedBy=multi-user.target
      } >"/etc/containers/systemd/$NAME.container"
      systemctl daemon-reload ;;
  esac
}

compose() { docker compose --progress quiet --project-directory "$home" "$@"; }

create() {
  define
  # shellcheck disable=SC2046 # these are several flags
  case $KIND in
    compose) compose up -d --force-recreate ;;
    quadlet) systemctl restart "$NAME" ;;
    *) $engine run -d --name "$NAME" -p "$ports" --restart "$POLICY" $(each '-e %s ' $VARIABLES; each '-v %s ' $MOUNTS; each '--tmpfs %s ' $TMPFS
      each '--network %s ' $NETWORK; each '--stop-timeout %s ' $STOP_TIMEOUT) "$registry/$IMAGE" $ARGS >/dev/null ;;
  esac
}

remove() {
  case $KIND in
    compose) compose down ;;
    quadlet) systemctl stop "$NAME" ;;
    *) $engine stop "$NAME" && $engine rm "$NAME" ;;
  esac >/dev/null
}

# These are the real operations, as a user would type them.
restart() { if [[ $KIND == quadlet ]]; then systemctl restart "$NAME"; else $engine restart "$container" >/dev/null; fi; }
recreate() { if [[ $KIND == compose || $KIND == quadlet ]]; then create; else down_and_up; fi; }
down_and_up() { remove && create; }

# pull_as IMAGE TAG does what a pull does after the tag has moved to another image.
pull_as() { move-tag "${1%:*}" "$2" "${1#*:}" && $engine pull -q "$registry/${1%:*}:$2" >/dev/null; }

redis() { timeout 60 redis-cli -e -p "$PORT" "$@"; }
sql() { PGPASSWORD=secret PGCONNECT_TIMEOUT=5 psql -h 127.0.0.1 -U postgres -qAtc "$1"; }
info() { redis info | tr -d '\r' | sed -n "s/^$1://p"; }

# answers says whether the server serves its data. A replica must also be connected.
answers() {
  case $IMAGE in
    postgres*) sql 'select 1' ;;
    redis*) redis dbsize && [[ $(info master_link_status) != down ]] ;;
    mongo*) $engine exec "$container" mongo --quiet --host "$ADDRESS" --eval 'db.version()' ;;
    mariadb*) mariadb -h 127.0.0.1 -psecret -e 'select 1' ;;
  esac >/dev/null 2>&1
}

# within SECONDS COMMAND repeats a command until it succeeds.
within() {
  local end=$((SECONDS + $1))
  until "${@:2}"; do ((SECONDS < end)) || return 1; sleep 0.2; done
}

start() { mkdir -p "$home/data" && create && within 120 answers; }

# process prints something that changes at each start of the server.
process() { case $IMAGE in postgres*) sql 'select pg_postmaster_start_time()' ;; *) info run_id ;; esac; }
version() { case $IMAGE in postgres*) sql 'show server_version' ;; *) info redis_version ;; esac; }

# write stores new data, which outcome expects. A replica gets it from its primary, on port 6400.
write() {
  local mark=$RANDOM$RANDOM port=$PORT
  echo "$mark" >"$home/mark"
  case $IMAGE in
    postgres*) sql "create table if not exists marks (mark text); insert into marks values ('$mark')" ;;
    *)
      [[ $ARGS != *replicaof* ]] || port=6400
      PORT=$port redis eval 'for i = 1, 100 do redis.call("set", i, ARGV[1]) end' 0 "$mark" >/dev/null ;;
  esac
}

has_mark() {
  case $IMAGE in
    postgres*) [[ $(sql "select count(*) from marks where mark = '$(<"$home/mark")'" 2>/dev/null) == 1 ]] ;;
    *) [[ $(redis get 100) == "$(<"$home/mark")" ]] ;;
  esac
}

# has_failed says whether the last start is known to have failed.
has_failed() {
  if [[ $KIND == quadlet ]]; then
    [[ $(systemctl show -p NRestarts --value "$NAME") != 0 ]] || ! systemctl -q is-active "$NAME" && return
  else
    [[ $($engine inspect -f '{{.State.Status}} {{.RestartCount}}' "$container") == 'running 0' ]] || return 0
  fi
  $engine logs "$container" 2>&1 | tail -n 3 | grep -q 'Unable to connect to MASTER'
}

# outcome prints kept, lost or down.
outcome() {
  within 120 eval 'answers || has_failed' >/dev/null 2>&1 || true
  if ! answers; then echo down; elif within 2 has_mark; then echo kept; else echo lost; fi
}

# with_primary makes the server the replica of another container, which only their network knows by name.
with_primary() {
  $engine network create inner >/dev/null
  $engine run -d --name primary --network inner -p 6400:6379 "$registry/$IMAGE" --repl-diskless-sync-delay 0 >/dev/null
  NETWORK=inner ARGS+=' --replicaof primary 6379'
}

# clean removes the agent's files, all containers and their definitions, and the images that a test has pulled or moved.
clean() {
  systemctl stop repliagent
  rm -rf /etc/replicante/* /var/lib/replicante-agent
  if [[ -e /etc/containers/systemd/$NAME.container ]]; then
    systemctl stop --no-block "$NAME"
    rm "/etc/containers/systemd/$NAME.container"
  fi
  $engine kill "$container" || true
  if [[ $engine == docker ]]; then docker ps -aq | xargs -r docker rm -fv; else podman rm -afv -t 0; fi
  [[ $KIND != quadlet ]] || { systemctl stop "$NAME"; systemctl reset-failed; } || true
  $engine network prune -f
  $engine rmi -f "$registry"/redis:{7.2,7.2.11,8.8} "$registry/postgres:latest" || true
  move-tag redis 7.2 7.2.8
  move-tag postgres latest 15.8
  rm -rf "$home"
}

# start_with_sentinel PRIMARY [/FILE] starts Redis and its Sentinel under Compose. With a file, the Sentinel has only that mounted.
start_with_sentinel() {
  mkdir -p "$home"/{redis,sentinel}
  printf '%s\n' 'protected-mode no' 'appendonly yes' 'repl-diskless-sync-delay 0' "replica-announce-ip $ADDRESS" >"$home/redis/redis.conf"
  [[ $ADDRESS == "$1" ]] || echo "replicaof $1 6379" >>"$home/redis/redis.conf"
  printf '%s\n' 'protected-mode no' "sentinel announce-ip $ADDRESS" "sentinel monitor orders $1 6379 2" 'sentinel failover-timeout orders 10000' \
    >"$home/sentinel/sentinel.conf"
  chown -R 999:999 "$home"/{redis,sentinel}
  cat >"$home/compose.yaml" <<EOF
services:
  db:
    image: $registry/redis:7.2.8
    command: redis-server /etc/redis/redis.conf
    ports: ["6379:6379"]
    volumes: ["data:/data", "./redis:/etc/redis"]
    restart: unless-stopped
  sentinel:
    image: $registry/redis:7.2.8
    command: redis-server /etc/redis/sentinel.conf --sentinel
    ports: ["26379:26379"]
    volumes: ["./sentinel${2:-}:/etc/redis${2:-}"]
    restart: unless-stopped
    depends_on: [db]
volumes: {data: {}}
EOF
  compose up -d
}
