# Sets up the control plane, and a node whose Redis has no systemd unit. The user alice has sudo.
trap 'cat /root/log' ERR
quiet() { "$@" >/root/log 2>&1; }
say() { echo "$1=$(echo ${*:2})"; }
alice() { runuser -l alice -c "$*"; }
show() { systemctl show --value -p "$@"; }
state() { show InvocationID replicore repliagent; find /etc/replicante /var/lib/replicante*/tls {/root,/home/alice}/.config -type f -printf '%p %C@\n'; }

useradd --create-home alice
echo "alice ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/alice
echo "127.0.0.1 $HOSTNAME" >>/etc/hosts # for sudo
quiet apt-get install -y /srv/replicante/replicante-{core,ctl,agent}_*.deb
quiet alice 'umask 077;' sudo replicore init --host core-3.example
say login "$(alice replictl leader | grep -o '^core-3')"
say files_of_others "$(find /home/alice ! -user alice)"
say ports "$(awk '$4 == "0A" { split($2, at, ":"); print "0x" at[2] }' /proc/net/tcp{,6} | xargs printf '%d\n')"

start='redis-server --port $port --daemonize yes --dir /srv --save 60 1 --logfile /srv/redis.log'
port=7000 bash -c "$start"
join="env $(alice replictl node invite -c orders 2>/dev/null) --allow restart --primary in_place"
restart='port=7000; redis-cli -p ${port} shutdown; while redis-cli -p $port ping; do sleep 0.1; done; '$start
until quiet redis-cli -p 7000 ping; do sleep 0.1; done
say without_command "$($join 2>&1 | grep -o 'give --restart-command')" "$(find /etc/replicante -name 'repliagent*')"
quiet $join --restart-command "$restart"
say joined "$(grep -o HEALTHY /root/log || cat /root/log)"

state >before
quiet alice sudo replicore init --host core-3.example
quiet $join --restart-command "$restart"
say repeated "$(state | diff before - && echo nothing changed)"

agent=$(show MainPID repliagent)
printf '#!/bin/sh\necho hello >/srv/hello\n' | install /dev/stdin /etc/replicante/actions.d/greet.sh
systemctl reload replicore repliagent
until journalctl -u repliagent | grep -q 'read again'; do sleep 0.1; done
echo '{apiVersion: replicante.io/v1, kind: Playbook, metadata: {name: greet}, spec: {stages: [{name: greet, health: {settle: 0s}, steps: [{name: greet, action: greet}]}]}}' >greet.yaml
quiet replictl apply -f greet.yaml
quiet replictl run start greet -c orders --yes --wait
say reloaded DONE "$(cat /srv/hello)" "$([ "$(show MainPID repliagent)" = "$agent" ] && echo same agent)"

starts() { grep -c 'Ready to accept' /srv/redis.log; }
(until [ "$(starts)" = 2 ]; do sleep 0.1; done; systemctl kill -s KILL replicore) &>/dev/null &
quiet replictl run start builtin.restart -c orders --yes --wait
say killed DONE "$(show NRestarts replicore) restart of replicore, $(($(starts) - 1)) of redis"
systemctl restart repliagent
say survived "$(redis-cli -p 7000 ping)"

quiet apt-get purge -y replicante-{core,ctl,agent}
say purged "$(find /etc /usr /var /tmp -xdev -name 'replicante-lab-*' -prune -o -printf '%p %l\n' | grep -E 'repli(cante|core|agent|ctl)')"
