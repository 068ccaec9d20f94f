# A Redis Cluster on db-1 to db-6. "start" runs on each node, and everything else runs on the control machine.
cli() { timeout 5 redis-cli -c -h "db-$1.example" "${@:2}"; }
case $1 in
start)
  printf 'bind 0.0.0.0\nprotected-mode no\ncluster-enabled yes\nappendonly yes\nrepl-diskless-sync-delay 0\n' >>/etc/redis/redis.conf
  systemctl -q enable --now redis-server ;;
form)
  redis-cli --cluster create 10.77.2.{1..6}:6379 --cluster-replicas 1 --cluster-yes
  for n in {1..6}; do
    until cli $n cluster info | grep -q cluster_state:ok && cli $n role | grep -qx 'master\|connected'; do sleep 0.2; done
  done ;;
write)
  for ((i = 0; ; i++)); do
    [ "$(cli $((i % 6 + 1)) sadd set-$((i % 7)) $i)" != 1 ] || echo $i >>/root/acknowledged
    sleep 0.05
  done ;;
read) for set in {0..6}; do cli 1 smembers set-$set; done ;;
starts) for n in {1..6}; do cli $n info server | grep run_id; done ;;
esac
