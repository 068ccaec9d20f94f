# Runs on the test machine, which has the apt repository in /srv/replicante, the guide's examples in /srv/*.yml, and no network. It
# writes its results to /root/result, where lines starting with # are only for debugging. The user alice runs Ansible and replictl,
# and has sudo.
exec >>/root/result 2>/root/errors

wait_for() { for _ in $(seq 1500); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not within 300s: $*"; }
say() { echo "$1=$(echo ${*:2})"; }
operator() { runuser -l alice -c "$*"; }
# play runs the playbook and prints what it changed, what failed, and why a host waits.
play() {
  operator $settings ANSIBLE_PIPELINING=1 ANSIBLE_ROLES_PATH=/usr/share/doc/replicante/examples/ansible/roles ansible-playbook -i hosts /srv/agents.yml "$@" >/root/play 2>&1
  sed 's/^/# /' /root/play >>/root/result
  grep -o 'changed=[0-9]*\|failed=[0-9]*' /root/play
  sed -n 's/.*"msg": "\(the agent .*\)"$/\1/p' /root/play
}
healthy() { operator replictl node list --cluster orders | grep -o ' HEALTHY .* yes '; }
agent() { wait_for healthy; systemctl is-active repliagent; systemctl is-enabled repliagent; healthy | grep -o HEALTHY; stat -c '%a %U' /etc/replicante/repliagent.yaml; }
edit() { sed -i "s/cluster: orders}/cluster: orders, $1}/" /srv/agents.yml; }

rm /etc/apt/sources.list # the machine has no network
useradd --create-home alice
echo "alice ALL=(ALL) NOPASSWD: ALL" >/etc/sudoers.d/alice
printf '[cluster_orders]\nredis-1 ansible_connection=local\n' >/home/alice/hosts
printf '#!/bin/sh\ntouch /srv/started\nuntil test -e /srv/go; do sleep 0.1; done\n' >/srv/action
chmod +x /srv/action
dpkg -i /srv/replicante/replicante-{core,ctl}_*.deb >>/root/errors
echo 127.0.0.1 core-1.example >>/etc/hosts
operator sudo replicore init --host core-1.example >>/root/errors

say checked "$(play --check)" "$(test -e /usr/bin/repliagent || echo nothing installed)"
say unreachable "$(settings=RCTL_SERVER=https://127.0.0.1:1 play | grep failed)" "$(grep -o -m 1 'connection refused' /root/play | head -n 1)"
systemctl start etcd
say ambiguous "$(play -vvv | grep failed)" "$(grep -o -m 1 'has 2 datastores' /root/play | head -n 1)"
systemctl stop etcd
say joined "$(play -vvv | grep failed)" "$(agent)"
say joined_again "$(play)"
say checked_again "$(play --check --diff)"

dpkg --purge replicante-agent >>/root/errors
sed -i '/replicante_agent_\(cluster\|join\):/d' /srv/agents.yml
sed 's/^/    /' /srv/config.yml >>/srv/agents.yml
sed -i 's/allow: \[restart]/&, primary: in_place/' /srv/agents.yml
say configured "$(play -vvv | grep failed)" "$(agent)"
say configured_again "$(play)"
say tokens_shown $({ journalctl; cat /root/result; } | grep -c rpl_)

cp /srv/agents.yml /root/agents.yml
cp /etc/replicante/repliagent.yaml /root/before
edit 'no-such-key: 1'
say refused "$(play | grep failed)" "$(grep -o -m 1 no-such-key /root/play | head -n 1)"
cmp /root/before /etc/replicante/repliagent.yaml && say kept yes
cp /root/agents.yml /srv/agents.yml

# The built-in restart lasts until /srv/go exists.
mkdir /etc/systemd/system/redis-server.service.d
printf '[Service]\nExecStopPost=+/srv/action\n' >/etc/systemd/system/redis-server.service.d/slow.conf
systemctl daemon-reload
operator replictl run start builtin.restart --cluster orders --yes --wait >/root/run 2>&1 && touch /root/done &
wait_for test -e /srv/started
dpkg -i /srv/replicante/replicante-agent_*.deb >>/root/errors
say busy "$(play)"
touch /srv/go
wait
say action "$(test -e /root/done && echo DONE || sed 's/^/# /' /root/run)"
edit 'attributes: {zone: b, size: "1e3", mode: "0o17", note: "é😀"}' # a YAML 1.1 encoder writes these strings without quotes
say idle "$(play)"
zone() { operator replictl inventory | grep -o '"zone": "b"'; }
wait_for zone
say zone "$(zone | cut -d '"' -f 4)"

printf '#!/bin/sh\nsystemctl restart redis-server\n' | install /dev/stdin /etc/replicante/actions.d/own.sh
echo 'effect: restart' >/etc/replicante/actions.d/own.yaml
sed -i 's/primary: in_place/&, replace: {restart: own}/' /srv/agents.yml
say replaced "$(play)"
say files $(ls -A /etc/replicante)

systemctl start etcd
cp /srv/roles.yml /srv/agents.yml
say two "$(play | grep failed)" $(systemctl is-active repliagent@dcs-redis-1; systemctl is-enabled repliagent@dcs-redis-1; ls /etc/replicante/machine.d)
systemd-run -q -u second redis-server --port 6380 --dir /tmp --replicaof 127.0.0.1 6379
cat >>/srv/agents.yml <<'END'
    - {role: replicante_agent, replicante_agent_cluster: orders, replicante_agent_node: second, replicante_agent_join: [--address, "127.0.0.1:6380"]}
    - role: replicante_agent
      replicante_agent_config:
        node: {id: redis-1, cluster: spare}
        api: {listen: none}
        replicas: [https://core-1.example:16016]
        data_dir: /var/lib/replicante-nodes/own
        tls:
          cert_file: /var/lib/replicante-nodes/own/tls/node.crt
          key_file: /var/lib/replicante-nodes/own/tls/node.key
          ca_file: /var/lib/replicante-nodes/own/tls/ca.crt
END
say four "$(play | grep failed)" $(systemctl is-active repliagent@{orders-second,own}; ls /etc/replicante/machine.d)
say four_again "$(play)"
touch /usr/bin/repliagent
say all_restarted "$(play)"

sed 's/^/# /' /root/errors
journalctl -u replicore -u repliagent --no-pager | tail -n 40 | sed 's/^/# /'
echo complete=yes
systemctl poweroff
