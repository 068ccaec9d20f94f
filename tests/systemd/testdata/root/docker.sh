# Runs on the machine, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=redis
file=/etc/replicante/repliagent.yaml
. /root/runs.sh
. /root/publish.sh

systemctl disable -q --now redis-server
cp /usr/sbin/docker-proxy /usr/local/bin # the package docker-ce below replaces docker.io
mkdir -p /srv/image
tar -ch /usr/bin/redis-server $(ldd /usr/bin/redis-server | grep -o '/[^ ]*') | tar -x -C /srv/image

# Docker cannot start containers on this machine. So a container is a unit with its own network and root, behind the real docker-proxy.
# container NAME NUMBER PROXY_UNIT ARGUMENT… publishes port 6379 of such a unit as port 700NUMBER.
container() {
  ip netns add "$1"
  ip link add "$1" type veth peer name eth0 netns "$1"
  ip address add "172.17.$2.1/24" dev "$1" && ip link set "$1" up
  ip -n "$1" address add "172.17.$2.2/24" dev eth0 && ip -n "$1" link set eth0 up
  printf '[Service]\nExecStart=sh -c "exec docker-proxy %s 3>/dev/null"\n[Install]\nWantedBy=multi-user.target\n' \
    "-proto tcp -host-ip 127.0.0.1 -host-port 700$2 -container-ip 172.17.$2.2 -container-port 6379" >"/etc/systemd/system/$3.service"
  systemctl enable -q --now "$3"
  # Like a real runtime, the proxy's unit has not stopped until its container has.
  systemd-run -q --unit "$1" -p "PartOf=$3.service" -p "After=$3.service" -p "NetworkNamespacePath=/run/netns/$1" "${@:4}"
}
container unrelated 0 other-proxy systemd-socket-activate -l 6379 true
container cache 1 runtime chroot /srv/image redis-server --protected-mode no --logfile /log

mkdir -p /srv/repository
echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list
systemd-sysusers
systemd-tmpfiles --create >/dev/null
cat >$file <<'YAML'
node: {id: r1, cluster: redis}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
actions:
  out: {command: [sh, -c, 'echo out >>/srv/order']}
  in: {command: [sh, -c, 'echo in >>/srv/order']}
  restart: {command: [systemctl, restart, cache]}
datastore:
  driver: redis
  address: 127.0.0.1:7001
  interval: 1s
  unit: runtime
  packages: [none]
  allow: [restart, patch, reboot]
  replace: {restart: restart}
  before_stop: out
  after_start: in
YAML
wait_for systemctl is-active etcd
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl enable -q --now replicore repliagent
wait_for node_has HEALTHY
replictl playbook get builtin.patch | sed 's/name: builtin\./name: /; s/settle: \[.*\]/settle: 1s/' | replictl apply -f - >/dev/null
wait_for replictl plan builtin.restart # until there is a leader
redis-cli -p 7001 set key kept >/dev/null

echo "server_found=$(has "Process: $(systemctl show -P MainPID cache) redis-server" repliagent check --config $file)"

# This package restarts the runtime, and with it the container.
own tool 1 true && own docker-ce 1 true
apt-get -qq update && apt-get -qq -y install tool docker-ce >/dev/null
own tool 2 'echo tool >>/srv/order' && own docker-ce 2 'echo runtime >>/srv/order; systemctl restart runtime'
echo "patched=$(outcome patch) order=$(xargs </srv/order) starts=$(grep -c 'Ready to accept' /srv/image/log) key=$(redis-cli -p 7001 get key)"

container second 2 second-proxy chroot /srv/image redis-server --protected-mode no
wait_for redis-cli -p 7002 ping
echo "second_server_refused=$(has 'another instance of redis-server' repliagent check --config $file)"
end
