# Runs on the test machine, which has the packages in /srv/replicante, a running Redis and etcd, and no network. It writes its results to
# /root/result, where lines starting with # are only for debugging.
cd /root
exec >>/root/result 2>/root/errors
export HOME=/root

wait_for() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not within 60s: $*"; }
say() { echo "$1=$(echo ${*:2})"; }
invite() { replictl node invite -c "$@" 2>/dev/null | grep 'repliagent join'; }
# does PATTERN COMMAND… prints the exit code of a command, and the parts of its output that match.
does() {
  env "${@:2}" >out 2>&1 </dev/null
  echo $?
  { echo "\$ ${*:2}"; cat out; } | sed 's/^/# /' >>/root/result
  grep -oE -e "$1" out
}
entries() { ls /etc/replicante/machine.d; }
agents() { systemctl list-units --plain --no-legend --state=active 'repliagent*' | cut -d ' ' -f 1 | LC_ALL=C sort; }
pids() { systemctl show -p MainPID --value 'repliagent*' | sort; }
redis() {
  mkdir -p "/srv/$1"
  systemd-run -q -u "redis-$1" redis-server --port "$1" --dir "/srv/$1" "${@:2}"
  wait_for redis-cli -p "$1" ping
}
is_whole() { for port in 7001 7002; do redis-cli -p $port cluster info | grep cluster_state:ok || return; done; }
healthy() { test "$(replictl node list -c "$1" | grep -c ' HEALTHY')" = "$2"; }

hostname db-1
echo 127.0.0.1 core-1.example db-1 >>/etc/hosts
dpkg -i /srv/replicante/replicante-{core,ctl,agent}_*.deb >>errors
replicore init --host core-1.example >>errors
systemctl stop redis-server
redis 7001 --cluster-enabled yes
redis 7002 --cluster-enabled yes
redis-cli -p 7001 cluster addslotsrange 0 8000 >>errors
redis-cli -p 7002 cluster addslotsrange 8001 16383 >>errors
redis-cli -p 7001 cluster meet 127.0.0.1 7002 >>errors
wait_for is_whole
joined='node \S+ has joined cluster \w+(, and is \w+)?|joined before|--driver .*'
orders=$(invite orders --uses 2) dcs=$(invite dcs)

say first "$(does "$joined" $orders --address 127.0.0.1:7001)"
say several "$(does "have not joined|$joined" $dcs)"
rm -r /etc/replicante/machine.d # as after a join of an older release
say same_cluster "$(does "is named \S+|$joined" $orders)"
say entries $(entries)
say other_cluster "$(does "--config .*|$joined" $dcs)"
say agents $(agents)
say enabled $(systemctl is-enabled $(agents))
say modes $(stat -c %a /etc/replicante/nodes/dcs-db-1/repliagent.yaml /var/lib/replicante-nodes/dcs-db-1)
hardening() { systemctl show "$1" | grep -E '^(Protect|Restrict|Private|Capability|SystemCall|Delegate|KillMode)'; }
diff <(hardening repliagent) <(hardening repliagent@dcs-db-1) >>errors && say hardening same
say check "$(does 'no problems' repliagent check --config /etc/replicante/nodes/dcs-db-1/repliagent.yaml)"

before=$(pids)
say repeated "$(does "$joined" $dcs)" "$(does "$joined" $orders --address 127.0.0.1:7002)" "$(does "$joined" $orders)"
say none_left "$(does 'found no server|is node .* of cluster \w+' $(invite billing) --address 127.0.0.1:7002)"
redis 7003
say cache "$(does "does not join|$joined" $(invite orders))"
say used_up "$(does "used up|$joined" $orders)"
[ "$(pids)" = "$before" ] && say restarted no
mv /etc/replicante/nodes/orders-db-1-7002/repliagent.yaml moved
say configured_again "$(does "wrote \S+|$joined" $orders --address 127.0.0.1:7002 --allow restart)"

does . $(invite cache) --address 127.0.0.1:7003 --dir /srv/own >/dev/null
systemd-run -q -u own -p WorkingDirectory=/srv/own repliagent --config repliagent.yaml
wait_for healthy cache 1
say unpaired "$(does 'run: repliagent pair|--driver .*' $dcs)"
say paired "$(does 'wrote .*|these . nodes|in /srv/\S+' repliagent pair)"
say paired_again "$(does 'wrote .*|these . nodes' repliagent pair)"

# A clone of the disk has another host name. Here one of its agents is stopped, and the others run.
systemctl stop own
sed -i 's/"host": "db-1"/"host": "image"/' /etc/replicante/machine.d/*
say cloned "$(does 'removed the entry of [^,]*|on the host \w+' $dcs)" $(entries) $(grep -l image /etc/replicante/machine.d/*)
say named "$(does 'wrote .*' repliagent pair /srv/own/repliagent.yaml)"
sed -i 's/cluster: cache/cluster: other/' /srv/own/repliagent.yaml
say renamed "$(does 'is now for .*' repliagent pair)"

say advice $(dpkg -i /srv/replicante/replicante-agent_*.deb | grep '^  systemctl' | LC_ALL=C sort)

sed 's/CLUSTER-NODE/orders-db-1-7002/g' remove-one.sh | bash -e >out 2>&1
say one_removed $? $(grep -o 'removed the entry of [^,]*' out) $(entries) $(agents)

dpkg --remove replicante-agent >>errors
say removed $(agents) $(find /etc/systemd/system -name 'repliagent*') $(ls /etc/replicante/nodes)
dpkg --purge replicante-agent >>errors
say purged $(ls -d /etc/replicante/* /var/lib/replicante*)

sed 's/^/# /' errors
journalctl -u 'repliagent*' --no-pager | tail -n 40 | sed 's/^/# /'
echo complete=yes
systemctl poweroff
