# Runs on the machine at each boot, and writes its results to /root/result. Lines that start with # are only for debugging.
exec >>/root/result 2>>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016 RCTL_CLUSTER=cache
steps=/var/lib/steps

wait_for() { for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not in time: $*"; }
state() { replictl run get last -o json | sed -n 's/^  "state": "\(.*\)",$/\1/p'; }
ended() { case $(state) in DONE | FAILED | CANCELLED) ;; *) false ;; esac; }
healthy() { replictl node get redis | grep -qw HEALTHY; }

if [ -e $steps ]; then
  wait_for ended
  echo "run=$(state)"
  echo steps=$(cat $steps)
  echo "settled_by_the_boot=$(replictl run events last | grep -q 'its machine has rebooted' && echo yes)"
  { cat /root/errors; replictl run events last; } 2>&1 | sed 's/^/# /'
  echo complete=yes
  exec systemctl poweroff
fi

systemd-sysusers
systemd-tmpfiles --create >/dev/null
cat >/etc/replicante/repliagent.yaml <<YAML
node: {id: redis, cluster: cache}
api: {listen: none}
replicas: ["$RCTL_SERVER"]
datastore: {driver: redis, address: "127.0.0.1:6379", interval: 1s}
actions:
  stop: {command: [/usr/bin/systemctl, disable, --now, redis-server], effect: stop}
  reboot: {command: [/bin/sh, -c, "echo reboot >>$steps; systemctl reboot; sleep 600"], effect: reboot}
  check: {command: [/bin/sh, -c, "systemctl is-active redis-server >>$steps; true"], effect: none}
  start: {command: [/usr/bin/systemctl, start, redis-server], effect: none}
YAML
systemctl enable -q --now etcd redis-server
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl enable -q --now replicore repliagent
wait_for healthy
replictl apply -f - >/dev/null <<YAML
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: firmware}
spec:
  stages:
    - name: firmware
      steps:
        - {name: stop, action: stop}
        - {name: reboot, action: reboot, wait_for: reboot}
        - {name: check, action: check}
        - {name: start, action: start}
YAML
replictl run start firmware --yes >/dev/null
sleep 120
{ echo "it has not rebooted"; cat /root/errors; replictl run get last; journalctl -u repliagent -n 20; } 2>&1 | sed 's/^/# /'
systemctl poweroff
