# Runs on the machine at each boot, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=orders
file=/etc/replicante/repliagent.yaml

wait_for() { for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not in time: $*"; }
state() { replictl run get last -o json | sed -n 's/^  "state": "\(.*\)",$/\1/p'; }
ended() { case $(state) in DONE | FAILED | CANCELLED) ;; *) false ;; esac; }
sql() { (cd / && runuser -u postgres -- psql -XAtqc "$1"); }
says() { repliagent check --config "$2" 2>&1 | grep -qF "$1" && echo yes; }
node_has() { replictl node get pg -o wide | grep -q "$1"; }

if [ -e /root/rebooted ]; then
  wait_for ended
  echo "rebooted=$(state)"
  { cat /root/errors; replictl run get last; } 2>&1 | sed 's/^/# /'
  echo complete=yes
  exec systemctl poweroff
fi

systemd-sysusers
systemd-tmpfiles --create >/dev/null
unit=postgresql@$(ls /etc/postgresql)-main
systemctl start etcd postgresql
wait_for sql 'SELECT 1'
echo a-password >/etc/replicante/pg.pw
sql "CREATE ROLE replicante LOGIN PASSWORD 'a-password' IN ROLE pg_read_all_stats, pg_read_all_settings"
cat >$file <<YAML
node: {id: pg, cluster: orders}
api: {listen: none}
replicas: ["$RCTL_SERVER"]
datastore:
  driver: postgresql
  address: 127.0.0.1:$(sql 'SHOW port')
  user: replicante
  password: {file: /etc/replicante/pg.pw}
  interval: 1s
  unit: $unit
  allow: [restart, reboot]
YAML
sed "s/unit: .*/unit: postgresql/" $file >/root/empty.yaml
echo "empty_unit_refused=$(says "unit postgresql.service does not contain the server, which runs in $unit.service" /root/empty.yaml)"
echo "stays_down_refused=$(says 'would not start at boot' $file)"
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl enable -q etcd postgresql
systemctl enable -q --now replicore repliagent
echo "starts_through_the_empty_unit=$(says 'has no problems' $file)"

sql 'ALTER SYSTEM SET max_connections = 42'
sql 'SELECT pg_reload_conf()' >/dev/null
wait_for node_has 'Needs restart'
replictl run start builtin.restart -p only_needed=true --yes >/dev/null 2>&1
wait_for ended
echo "restarted=$(state) max_connections=$(sql 'SHOW max_connections')"
touch /root/rebooted
replictl run start builtin.reboot --yes >/dev/null
sleep 120
echo "# it has not rebooted"
systemctl poweroff
