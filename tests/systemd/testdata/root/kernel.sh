# Runs on the machine and writes its results to /root/result. Lines that start with # are only for debugging.
exec >/root/result 2>/root/errors
export RCTL_SERVER=http://127.0.0.1:16016

wait_for() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not within 60s: $*"; }
healthy() { replictl node list --cluster redis | grep -q HEALTHY; }
files() { lsinitramfs /boot/initrd.img-* | sort; }

systemd-sysusers
systemd-tmpfiles --create >/dev/null
wait_for systemctl is-active etcd
replicore store init --config /etc/replicante/replicore.yaml >/dev/null
systemctl start redis-server replicore repliagent
printf 'apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: kernel}\nspec: {stages: [{name: s, health: none, steps: [{name: s, action: %s}]}]}\n' \
  external.agent.replicante.io/kernel >/root/kernel.yaml
wait_for replictl apply -f /root/kernel.yaml
wait_for healthy

replictl run start kernel --cluster redis --yes --wait >&2 && echo installed=yes
files >/root/by-agent
grep -q 'virtio_blk\.ko' /root/by-agent && echo has_disk_driver=yes
update-initramfs -c -k all >&2
echo differences=$(files | diff - /root/by-agent | tee -a /root/errors | wc -l)
sed 's/^/# /' /root/errors
echo complete=yes
systemctl poweroff
