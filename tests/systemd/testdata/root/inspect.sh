# Follows the README's first command on a machine that has only the bare program, and writes its results to /root/result.
exec >>/root/result 2>>/root/errors
. /root/runs.sh
cd /tmp

sql() { runuser -u postgres -- psql -XAtqc "$1"; }
# inspect NAME TEXT COMMAND… prints the exit code, and whether the report contains TEXT.
inspect() {
  "${@:3}" >/root/report 2>&1 </dev/null
  echo "$1=$? $(has "$2" cat /root/report)"
  note </root/report
}
as_root() { /opt/repliagent-linux inspect "$@"; }
as_postgres() { runuser -u postgres -- /opt/repliagent-linux inspect "$@"; }

systemctl stop etcd postgresql
systemctl enable -q --now redis-server
wait_for redis-cli ping
inspect untouched 'OK: no problem found' as_root
inspect unprivileged 'run this command as root' runuser -u nobody -- /opt/repliagent-linux inspect --driver redis --address 127.0.0.1:6379
systemctl kill -s STOP redis-server
inspect hung 'may hang' as_root
systemctl kill -s CONT redis-server
redis-cli CONFIG SET maxmemory 200mb >/dev/null
inspect config_set 'maxmemory 200mb 0' as_root
redis-cli CONFIG SET appendonly yes >/dev/null
redis-cli CONFIG SET save '' >/dev/null
redis-cli SET key value >/dev/null
inspect loses_data 'CRITICAL: this server would not come back well' as_root
inspect as_json '"harm": "loses_data"' as_root -o json

systemctl enable -q --now postgresql
wait_for sql 'SELECT 1'
first_lines() { as_root | sed -n 1,2p; return "${PIPESTATUS[0]}"; }
inspect several 'CRITICAL redis-server Redis 7.0 Its data is only in the append-only file' first_lines
systemctl kill -s STOP redis-server
inspect one_hung 'OK postgresql@15-main PostgreSQL 15 no problem found' first_lines
systemctl kill -s CONT redis-server
inspect login_for_one '--driver postgresql --address /var/run/postgresql/.s.PGSQL.5432' as_root --user postgres
inspect no_login 'OK: no problem found' as_root --driver postgresql
inspect postgresql 'OK: no problem found' as_postgres
sql "ALTER SYSTEM SET work_mem = '64MB'"
touch /root/before
inspect alter_system 'work_mem 4MB 64MB' as_postgres
as_root --driver redis >/dev/null
echo "files_written=$(find / /tmp /run -xdev -newer /root/before -not -path '/root*' -not -path '/var/l[io][bg]/postgresql/*' -not -path '/var/log/journal/*' \
  -not -path '/run/systemd/*' -not -path '/run/log/*' -not -path '/run/user*' -not -path /run/postgresql/.s.PGSQL.5432.lock | tee /root/written | wc -l)"
note </root/written
echo "still_not_reloaded=$(sql 'SHOW work_mem')"

# The standby's primary wants a password, which the socket's login lacks.
sql "CREATE ROLE copier LOGIN REPLICATION PASSWORD 'pw'"
pg_createcluster 15 standby -p 5433 >/dev/null
rm -r /var/lib/postgresql/15/standby
runuser -u postgres -- pg_basebackup -d 'host=127.0.0.1 user=copier password=pw' -D /var/lib/postgresql/15/standby -R -c fast
systemctl daemon-reload
pg_ctlcluster 15 standby start
inspect refused_by_primary 'wants a login of its own' as_postgres --driver postgresql --address /var/run/postgresql/.s.PGSQL.5433
systemctl stop postgresql@15-main
inspect primary_down 'CRITICAL' as_postgres --driver postgresql --address /var/run/postgresql/.s.PGSQL.5433
pg_ctlcluster 15 standby stop
systemctl start postgresql@15-main

echo 'no_such_setting = 1' >>"$(sql 'SHOW config_file')"
inspect typo 'CRITICAL: this server would not start again' as_postgres

# This replica needs no login, and its primary does.
redis-cli CONFIG SET requirepass pw >/dev/null
printf '%s\n' 'port 6380' 'dir /root' 'daemonize yes' 'replicaof 127.0.0.1 6379' 'masterauth pw' >/root/replica.conf
redis-server /root/replica.conf >/dev/null
wait_for sh -c 'redis-cli -p 6380 INFO | grep -q master_link_status:up'
inspect redis_refused 'wants a login of its own' as_root --address 127.0.0.1:6380
echo "boot_checked_or_not=$(grep -cE 'Checked:.*the start at boot|starts the server at boot' /root/report)"
REDISCLI_AUTH=pw redis-cli CONFIG SET maxclients 1 >/dev/null
inspect primary_full 'its primary 127.0.0.1:6379 cannot be queried' as_root --address 127.0.0.1:6380

# The driver does not see a process in another PID namespace. The report must not call that process checked too.
unshare --pid --fork redis-server --port 6381 --dir /root >/dev/null &
wait_for redis-cli -p 6381 ping
echo "checked_or_unseen=$(as_root --address 127.0.0.1:6381 | grep -cE '^Checked:|does not see')"
redis-cli -p 6381 SHUTDOWN NOSAVE

systemctl stop redis-server
inspect down 'nothing listens' as_root --driver redis --address 127.0.0.1:6379
echo complete=yes
exec systemctl poweroff
