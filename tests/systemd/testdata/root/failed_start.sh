# Runs on the machine, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=cache
file=/etc/replicante/repliagent.yaml

wait_for() { for _ in $(seq 200); do "$@" >/dev/null 2>&1 && return; sleep 0.5; done; false; }
state() { replictl run get last -o json | sed -n 's/^  "state": "\(.*\)",$/\1/p'; }
ended() { case $(state) in DONE | FAILED | CANCELLED) ;; *) false ;; esac; }
outcome() { wait_for ended; state; replictl run get last >&2; }
retry() { replictl run retry last >&2; }
answer() { if "$@"; then echo yes; else echo no; fi; }
shows() { replictl run get last | tr -s ' \n' ' ' | grep -qF -- "$1"; }
stored() { { replictl run nodes last -o json; replictl run events last -o json; replictl run logs last redis; } 2>&1 | grep -qF -- "$1"; }
# prints TEXT runs the command in the error, which has to print the text, and only the four lines of Redis's entry.
prints() {
  replictl run nodes last -o json | sed -n 's/.*"log_command": "\(.*\)",*$/\1/p' | head -n 1 | sh >/root/entry
  cat /root/entry >&2
  grep -qF -- "$1" /root/entry && [ "$(wc -l </root/entry)" = 4 ]
}
node_is() { replictl node get redis | grep -qw "$1"; }
# unit LINE… replaces the drop-in of Redis's unit.
unit() {
  printf '%s\n' '[Service]' "$@" | install -D -m 644 /dev/stdin /etc/systemd/system/redis-server.service.d/test.conf
  systemctl daemon-reload
}

systemd-sysusers
systemd-tmpfiles --create >/dev/null
cat >$file <<YAML
node: {id: redis, cluster: cache}
api: {listen: none}
replicas: ["$RCTL_SERVER"]
datastore: {driver: redis, address: "127.0.0.1:6379", interval: 1s, unit: redis-server, allow: [restart]}
YAML
systemctl enable -q --now etcd redis-server
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl enable -q --now replicore repliagent
wait_for node_is HEALTHY
replictl playbook get builtin.restart | sed 's/name: builtin\./name: /; s/settle: \[.*\]/settle: 1s/' | replictl apply -f - >/dev/null
wait_for replictl plan restart # until there is a leader

echo 'first-typo 1' >>/etc/redis/redis.conf
replictl run start restart --yes --override bad_start --reason test >&2
echo "failed_unit=$(outcome) code=$(answer stored server_down) cause=$(answer shows 'Its log reports a bad setting') command=$(answer prints "'first-typo 1'") lines=$(answer stored "'first-typo 1'")"

systemctl stop redis-server
sed -i s/first-typo/second-typo/ /etc/redis/redis.conf
sed -i 's/unit:/show_log: true, unit:/' $file
systemctl restart repliagent
wait_for node_is UNAVAILABLE
retry
echo "with_show_log=$(outcome) lines=$(answer stored "'second-typo 1'") earlier_lines=$(answer stored "'first-typo 1'")"

# systemd takes a simple service for started at once, so these failures come after the restart job has succeeded.
simple=(Type=simple NoExecPaths= ExecStart= 'ExecStart=/bin/sh -c "sleep 2; exec redis-server /etc/redis/redis.conf --daemonize no"')
unit "${simple[@]}" RestartSec=1
retry
echo "crash_loop=$(outcome) $(answer shows 'exits each time it is started')"
unit "${simple[@]}" Restart=no
retry
echo "late_exit=$(outcome) $(answer shows 'has exited with status 1')"

sed -i /second-typo/d /etc/redis/redis.conf
unit NoExecPaths= 'ExecStartPre=/bin/sleep 15' 'ExecStop=/bin/sh -c "until [ -e /var/lib/redis/stop ]; do sleep 0.5; done"'
retry
echo "slow_start_after_the_repair=$(answer wait_for shows 'server is starting; nothing listens') $(outcome)"
replictl run start restart --yes >&2
echo "slow_stop=$(answer wait_for shows 'has not stopped yet') $(touch /var/lib/redis/stop; outcome)"

# Redis tells systemd that it is ready only after it has loaded its data. These keys take three seconds to load.
warns() { repliagent check --config $file | grep -q 'raise TimeoutStartSec'; }
unit
redis-cli mset a 1 b 2 c 3 >&2
echo 'key-load-delay 1000000' >>/etc/redis/redis.conf
systemctl restart redis-server
echo "slow_load_warned=$(answer warns), then $(unit TimeoutStartSec=2; answer warns)"
unit TimeoutStartSec=2 Restart=no
echo "slow_load_killed=$(systemctl restart redis-server; systemctl show -P Result redis-server)"

sed 's/^/# /' /root/errors
echo complete=yes
systemctl poweroff
