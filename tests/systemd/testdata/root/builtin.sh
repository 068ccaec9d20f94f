# Runs on the machine at each boot, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=redis
file=/etc/replicante/repliagent.yaml

. /root/runs.sh
starts() { echo $(($(grep -c 'Ready to accept' /var/log/redis/redis-server.log) - ${1:-0})); }
boot() { cat /proc/sys/kernel/random/boot_id; }
rebooted() { if [ "$(boot)" = "$(cat /root/boot)" ]; then echo no; else echo yes; fi; }

if [ -e /root/boot ]; then
  wait_for ended
  echo "patched_and_rebooted=$(state) tool=$(version tool) key=$(redis-cli get key)"
  [ "$(rebooted)" = yes ] || echo rebooted=no
  echo "reboot_changed_a_setting=$(has 'timeout r1 777 0' replictl run get last)"
  echo "balancer=$(xargs </srv/balancer)"
  boot >/root/boot
  echo "nothing_due=$(outcome builtin.reboot -p only_needed=true) rebooted=$(rebooted)"
  end
fi

. /root/publish.sh
withdraw() { rm /srv/repository/redis-*"$1"*; own unused 1 true; }

mkdir -p /srv/repository
echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list
systemd-sysusers
systemd-tmpfiles --create >/dev/null
cat >$file <<'YAML'
node: {id: r1, cluster: redis}
api: {listen: none}
replicas: ["http://127.0.0.1:16016"]
actions:
  out: {command: [sh, -c, 'echo out >>/srv/balancer']}
  in: {command: [sh, -c, 'redis-cli ping && echo in >>/srv/balancer']}
datastore:
  driver: redis
  address: 127.0.0.1:6379
  interval: 1s
  unit: redis-server
  packages: [redis-server, redis-tools]
  allow: [restart, upgrade, patch, reboot]
  before_stop: out
  after_start: in
YAML
wait_for systemctl is-active etcd
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl enable -q --now redis-server replicore repliagent
wait_for node_has HEALTHY
redis-cli set key kept >/dev/null
for name in restart upgrade patch; do # copy the playbooks as a user would, with shorter waits
  replictl playbook get builtin.$name | sed 's/name: builtin\./name: /; s/settle: \[.*\]/settle: 1s/' >/root/$name.yaml
  replictl apply -f /root/$name.yaml >/dev/null
done

# Debian's unit overrides daemonize and supervised with arguments, which must not count as changes.
wait_for replictl plan restart # until there is a leader
echo "packaged_settings_unchanged=$(has 'changes no setting' replictl node get r1)"
chown root:root /etc/redis/redis.conf
echo "unreadable_file_refused=$(has 'is not readable' replictl plan restart)"
chown redis:redis /etc/redis/redis.conf

# The server's process must belong to the configured systemd unit.
echo "check=$(has 'redis-server.service' repliagent check --config $file)"
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true\n' >/etc/systemd/system/empty.service
systemctl start empty
sed 's/unit: redis-server/unit: empty/' $file >/root/other.yaml
echo "empty_unit_refused=$(has 'unit empty.service does not contain the server, which runs in redis-server.service' repliagent check --config /root/other.yaml)"
printf '[Service]\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/plain.service
echo 1 >/srv/plain.conf
systemctl start plain
printf 'node: {id: p1, cluster: plain}\napi: {listen: none}\nreplicas: ["%s"]\ndata_dir: /var/lib/other\ndatastore: {driver: service, unit: plain, allow: [restart], watch_files: [/srv/plain.conf]}\n' $RCTL_SERVER >/root/other.yaml
echo "service_driver=$(repliagent check --config /root/other.yaml | sed -n 's/^Status: *//p')"
sed "s/unit: plain/unit: empty/" /root/other.yaml >/root/empty.yaml
echo "empty_service_refused=$(has 'has no process' repliagent check --config /root/empty.yaml)"

echo "quorum_warned=$(has 'also runs etcd' replictl plan builtin.reboot) restart=$(replictl plan restart 2>&1 | grep -c 'also runs etcd')"

# Cases in which the start is refused.
systemd-run -q --unit other-agent repliagent --config /root/other.yaml
wait_for replictl node get p1 --cluster plain
echo "not_allowed=$(has 'do not allow reboot' replictl run start builtin.reboot --cluster plain --yes)"
before=$(systemctl show -p InvocationID plain)
echo "service_restarted=$(RCTL_CLUSTER=plain outcome restart) $([ "$(systemctl show -p InvocationID plain)" = "$before" ] || echo yes)"
if_needed() {
  before=$(systemctl show -p InvocationID plain)
  sleep 1 # longer than the agent caches its facts
  echo "$(RCTL_CLUSTER=plain outcome restart -p only_needed=true) $([ "$(systemctl show -p InvocationID plain)" = "$before" ] && echo kept || echo restarted)"
}
echo 2 >/srv/plain.conf
echo "file_changed=$(if_needed), then $(if_needed)"
echo 3 >/srv/plain.conf && sleep 0.1 && systemctl restart plain
echo "restarted_by_hand=$(if_needed)"
printf '#!/bin/sh\n[ $1 != start ] || { sleep infinity & echo $! >/run/legacy.pid; }\n[ $1 != stop ] || kill $(cat /run/legacy.pid)\n' | install /dev/stdin /etc/init.d/legacy
systemctl daemon-reload && systemctl start legacy && kill -9 "$(cat /run/legacy.pid)"
sed -i.kept 's/unit: plain/unit: legacy/' /root/other.yaml && systemctl restart other-agent
wait_for sh -c 'replictl node get p1 --cluster plain -o wide | grep -q legacy'
echo "init_script_crashed=$(systemctl show -P SubState legacy) $(RCTL_CLUSTER=plain outcome restart) $(systemctl show -P SubState legacy)"
mv /root/other.yaml.kept /root/other.yaml
sed -i 's/unit: plain/unit: plain, primary: elected/' /root/other.yaml
echo "health: {readings: {up: {command: ['true']}}, status: up.exit_code == 0, role: '\"PRIMARY\"'}" >>/root/other.yaml
systemctl restart other-agent
wait_for sh -c 'replictl node get p1 --cluster plain | grep -q PRIMARY'
before=$(systemctl show -p InvocationID plain)
echo "readings_restarted=$(RCTL_CLUSTER=plain outcome restart) $([ "$(systemctl show -p InvocationID plain)" = "$before" ] || echo yes)"
systemctl stop plain
echo "readings_need_the_unit=$(has 'Status: UNAVAILABLE: unit plain.service is inactive' repliagent check --config /root/other.yaml)"
systemctl start plain
other_node=$(has 'node p1 of cluster plain' replictl run start builtin.reboot --yes)
systemctl stop other-agent
wait_for replictl node forget p1 --cluster plain
systemctl disable -q redis-server
wait_for node_has 'would not start at boot'
echo "stays_down_refused=$(has 'systemctl enable redis-server.service' replictl run start builtin.reboot --yes)"
systemctl enable -q redis-server
systemd-run -q --unit second-redis redis-server --port 6380 --save ''
wait_for node_has 'another instance'
echo "other_instance_refused=$(has 'second-redis.service' replictl run start builtin.upgrade --yes)"
echo "other_node_refused=$other_node"
systemctl stop second-redis
sleep 3

# Cases in which the run fails before it stops anything.
now=$(redis-cli info server | sed -n 's/^redis_version:\([0-9.]*\).*/\1/p')
next=${now%.*}.$((${now##*.} + 1))
own tool 1 true && own held 1 true && own replicante-agent 1 true
own phased 1 true && own libsibling "$(version redis-server)" true 'Source: redis'
apt-get -qq update && apt-get -qq -y install phased libsibling tool held replicante-agent >/dev/null
before=$(starts)
echo "nothing_to_upgrade=$(outcome builtin.upgrade) starts=$(starts "$before")"
echo 'APT::Machine-ID "1";' >/etc/apt/apt.conf.d/phase # apt lets one machine in 101 take part even in phase 0
for name in redis-server redis-tools; do again $name "$now" "$next" 'Phased-Update-Percentage: 0'; done
echo "phase_respected=$(refused 'is a phased update' upgrade) starts=$(starts "$before")"
withdraw "$next"
redis_again "$now" 9.9.10
echo "other_series_left=$(outcome upgrade) starts=$(starts "$before")"
echo "series_refused=$(has 'is of another release series' replictl run start upgrade -p version=9.9.10 --yes)"
withdraw 9.9.10
redis_again "$now" "$next" 'Conflicts: held'
apt-mark hold redis-tools >/dev/null
echo "hold_respected=$(refused 'apt-mark unhold redis-tools' upgrade)"
apt-mark unhold redis-tools >/dev/null
echo "removal_refused=$(refused 'would remove held' upgrade)"
withdraw "$next"
redis_again "$now" "$next"
echo "unknown_version_refused=$(refused 'no version 7.0.99' upgrade -p version=7.0.99)"
echo "refusals_stopped_nothing=$(starts "$before")"

# A patch restarts the datastore if it replaces a library that the datastore has loaded. Excluded packages stay untouched.
boot >/root/boot
library=$(version liblzf1)
again liblzf1 "$library" "$library+1"
echo mine >/etc/tool.conf
apt-mark hold held >/dev/null
own tool 2 'sed "s|.*/||" /proc/self/cgroup | tail -1 >/srv/apt-unit' && own held 2 true && own replicante-agent 2 true
redis=$(version redis-server)
own phased 2 true 'Phased-Update-Percentage: 0' && own libsibling "${redis/$now/$next}" true 'Source: redis'
sed -i.kept 's/packages: .*/packages: [none]/; s/ upgrade,//' $file && systemctl restart repliagent && sleep 3 # now only its unit excludes Redis from the patch
echo "library_patched=$(outcome patch) starts=$(starts "$before") rebooted=$(rebooted)"
echo "patch_kept=$([ "$(version redis-server)" = "$redis" ] && echo redis) $([ "$(version replicante-agent)" = 1 ] && echo agent)" \
  "$([ "$(version held)" = 1 ] && echo held) $([ "$(version tool) $(cat /etc/tool.conf)" = "2 mine" ] && echo configuration)"
echo "phased_package=$(version phased)"
mv $file.kept $file && systemctl restart repliagent && sleep 3

before=$(starts)
echo "upgraded=$(outcome builtin.upgrade) starts=$(starts "$before") runs_next=$(has "redis_version:$next" redis-cli info server) key=$(redis-cli get key)"
echo "sibling_upgraded=$(has "$next" version libsibling)"
redis_again "$next" "$now"
echo "downgrade_refused=$(refused 'is a downgrade' upgrade -p "version=$now")"
echo "apt_outside_the_sandbox=$(cat /srv/apt-unit)"

# The agent is killed while apt installs a package that asks for a reboot.
own tool 3 'touch /srv/installing; sleep 6; echo tool >/run/reboot-required.pkgs; touch /run/reboot-required; echo apt_survived_the_agent=yes >>/root/result'
redis-cli config set timeout 777 >/dev/null
systemd-run -q --unit firmware systemd-inhibit --what shutdown --who secret --why secret sleep infinity
systemd-run -q systemd-inhibit --what shutdown --mode delay sleep infinity
systemd-run -q systemd-inhibit --what sleep sleep infinity
replictl run start builtin.patch --yes >/dev/null
wait_for test -e /srv/installing
systemctl kill -s KILL repliagent
wait_for sh -c 'replictl run get last | grep -q firmware.service'
echo "inhibitor_awaited=$(has 'the reboot is blocked by process' replictl run get last) secrets=$(grep -c secret /root/printed)"
systemctl stop firmware
sleep 120
echo rebooted=no
end
