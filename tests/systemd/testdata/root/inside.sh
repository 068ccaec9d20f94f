# Runs on the machine and writes its results to /root/result. Lines that start with # are only for debugging.
exec >/root/result 2>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016

wait_for() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not within 60s: $*"; }
main_pid() { systemctl show -p MainPID --value "$1"; }
start() { replictl run start "$1" --cluster redis --yes -o json | sed -n 's/^  "id": "\(.*\)",$/\1/p'; }
state() { replictl run get "$1" -o json | sed -n 's/^  "state": "\(.*\)",$/\1/p'; }
ended() { case $(state "$1") in DONE | FAILED | CANCELLED) ;; *) false ;; esac; }
outcome() { wait_for ended "$1"; state "$1"; }
starts() { grep -c start /srv/starts; }

mkdir -p /usr/lib/modules/running && touch /usr/lib/modules/running/disk.ko /dev/disk-of-root
systemd-sysusers
systemd-tmpfiles --create >/dev/null
wait_for systemctl is-active etcd

# Commands that root runs must not create files that the service cannot open.
core="--config /etc/replicante/replicore.yaml"
store_files() { find /var/lib/replicante -name 'core.db*' "$@" | wc -l; }
replicore auth bootstrap $core >/root/token && echo bootstrapped_without_a_store=yes
echo files_of_a_refused_command=$(store_files)
replicore store init $core >/dev/null && echo store_initialized=yes
echo files_of_root=$(store_files ! -user replicore)
systemctl start redis-server replicore repliagent
echo units=$(systemctl is-active redis-server replicore repliagent)
ready() { replictl leader; }
wait_for ready
replicore auth bootstrap $core >/root/token
echo files_of_root_later=$(store_files ! -user replicore)
accepted() { replictl auth token list | grep bootstrap; }
accepted >/dev/null && echo bootstrapped_beside_the_replica=yes

# Build a package like a datastore's, with a program, a user and a service.
for version in 1 2; do
  mkdir -p /root/tool/DEBIAN /root/tool/usr/bin /root/tool/usr/lib/systemd/system
  printf 'Package: tool\nVersion: %s\nArchitecture: all\nMaintainer: nobody <nobody@example.org>\nDescription: a tool\n' $version >/root/tool/DEBIAN/control
  printf '#!/bin/sh\necho %s\n' $version >/root/tool/usr/bin/tool
  printf '[Service]\nType=oneshot\nExecStart=/usr/bin/tool\n' >/root/tool/usr/lib/systemd/system/tool.service
  printf '#!/bin/sh\nset -e\nid tool >/dev/null 2>&1 || useradd --system tool\ninstall -d -o tool /var/lib/tool\nsystemctl daemon-reload\nsystemctl restart tool\n' >/root/tool/DEBIAN/postinst
  # Like a kernel package, it installs a module, and then searches for all modules and for the root disk.
  mkdir -p /root/tool/usr/lib/modules/$version && touch /root/tool/usr/lib/modules/$version/own.ko
  echo 'find /usr/lib/modules /dev -name "*.ko" -o -name disk-of-root | sort | xargs >/srv/found' >>/root/tool/DEBIAN/postinst
  chmod +x /root/tool/usr/bin/tool /root/tool/DEBIAN/postinst
  dpkg-deb --build /root/tool /srv/tool-$version.deb >/dev/null
done
dpkg -i /srv/tool-1.deb >/dev/null

for action in restart payload slow escape upgrade; do
  printf 'apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: %s}\nspec: {stages: [{name: s, health: {settle: 0s}, steps: [{name: s, action: external.agent.replicante.io/%s}]}]}\n' \
    $action $action >/root/$action.yaml
  wait_for replictl apply -f /root/$action.yaml
done
healthy() { replictl node list --cluster redis | grep -q HEALTHY; }
wait_for healthy

before=$(main_pid redis-server)
echo restarted=$(outcome "$(start restart)")
[ "$(main_pid redis-server)" != "$before" ] && wait_for redis-cli ping && echo redis_was_restarted=yes

run=$(start payload)
echo payload=$(outcome "$run")
echo payload_user=$(replictl run nodes "$run" -o json | grep -m 1 '"user"' | tr -d ' ')

run=$(start upgrade)
echo upgraded=$(outcome "$run") $(tool)
echo upgrade_found=$(cat /srv/found)
replictl run nodes "$run" -o json | grep -E 'tail|error|message' | sed 's/^/# /'

run=$(start slow)
wait_for starts
systemctl kill -s KILL --kill-who=main replicore
echo killed=$(outcome "$run")
echo killed_starts=$(starts)

run=$(start slow)
two() { [ "$(starts)" = 2 ]; }
wait_for two
systemctl kill -s STOP --kill-who=main replicore # systemd's watchdog ends it
hung=$(main_pid replicore)
replaced() { [ "$(main_pid replicore)" != "$hung" ]; }
wait_for replaced
echo hung=$(outcome "$run")
echo hung_starts=$(starts)

echo escape=$(outcome "$(start escape)")
sleep 6 # a surviving process would have created its file by now
[ -e /srv/escaped ] && echo escaped=yes || echo escaped=no

agent=$(main_pid repliagent)
start escape >/dev/null
running() { ls -d /sys/fs/cgroup/system.slice/repliagent.service/replicante-action-*; }
wait_for running
systemctl kill -s KILL --kill-who=main repliagent
back() { systemctl is-active repliagent && [ "$(main_pid repliagent)" != "$agent" ]; }
wait_for back
echo agent_killed=$(systemctl is-active repliagent)
sleep 6
[ -e /srv/escaped ] && echo agent_killed_escaped=yes || echo agent_killed_escaped=no
echo cgroups_left=$(running 2>/dev/null | wc -l)
sed 's/^/# /' /root/errors
journalctl -u replicore -u repliagent --no-pager | tail -n 40 | sed 's/^/# /'
echo complete=yes
systemctl poweroff
