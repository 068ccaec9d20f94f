# Runs on the test machine, which has the apt repository in /srv/replicante and no network. It writes its results to /root/result,
# where lines starting with # are only for debugging. The directories in /root hold the guides' steps (see writeSteps).
cd /root
exec >/root/result 2>/root/errors
export HOME=/root DEBIAN_FRONTEND=noninteractive

apt() { apt-get -qq -o Dpkg::Use-Pty=0 -y "$@" >>/root/errors; }
wait_for() { for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not within 60s: $*"; }
say() { echo "$1=$(echo ${*:2})"; }
pids() { systemctl show -p MainPID --value replicore repliagent; }
programs() { for pid in $(pids); do readlink "/proc/$pid/exe"; done; }
# prints runs a step, and compares its output with the guide. The guides omit the output of apt-get and systemctl. This machine
# stands in for all machines of a guide.
prints() (
  apt-get() { command apt-get "$@" >>/root/errors 2>&1; }
  systemctl() { command systemctl "$@" >>/root/errors 2>&1; }
  export -f apt-get systemctl
  bash -e "$1.sh" >"$1.out" 2>&1 && printf '\0' | cat "$1.out" - | grep -Pzqf "$1.pattern"
)
# follow NAME STEP… reports whether the output of the steps matches the guide.
follow() {
  local step result="as shown"
  for step in "${@:2}"; do
    step=${step%.sh}
    [ -e "$step.check" ] && [ -z "$(wait_for prints "$step")" ] && continue
    prints "$step" || { result="not as shown"; sed "s|^|# $step: |" "$step.out"; }
  done
  say "$1" "$result"
}
# upgrade installs the same programs under a later version.
upgrade() {
  for package in core agent; do
    dpkg-deb -R /srv/replicante/replicante-${package}_*.deb /root/$package
    sed -i 's/^Version: .*/Version: 99/' /root/$package/DEBIAN/control
    dpkg-deb -Zgzip -z1 -b /root/$package /root/$package.deb >>/root/errors
  done
  apt-get -o Dpkg::Use-Pty=0 install -y /root/core.deb /root/agent.deb >/root/upgrade
}

rm /etc/apt/sources.list # the machine has no network
echo 127.0.0.1 core-1.example >>/etc/hosts
echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/99yes
follow packages install/0[123].sh
apt install replicante-bench
say installed $(dpkg-query -W -f '${db:Status-Status} ' 'replicante-*')
say enabled $(systemctl is-enabled replicore repliagent)
systemctl start replicore repliagent
say without_configuration $(systemctl is-active replicore repliagent)

follow control_plane install/0[45].sh
say joined "$(env $(tail -n 1 install/05.out) --node db-1 --driver redis --address 127.0.0.1:6379 --allow restart 2>&1 </dev/null | tee -a /root/errors | grep 'has joined')"
say configured $(systemctl is-active replicore repliagent)
systemd-tmpfiles --create --prefix=/etc/replicante
say configuration $(stat -c '%n:%a:%U:%G' /etc/replicante /etc/replicante/*)
healthy() { replictl node list --cluster orders | grep HEALTHY; }

before=$(pids)
echo "# a comment of the operator" >>/etc/needrestart/conf.d/repliagent.conf
upgrade
say upgraded $(dpkg-query -W -f '${Version} ' replicante-core replicante-agent)
[ "$(pids)" = "$before" ] && say restarted no || say restarted yes
say running $(programs)
say advice $(grep '^  systemctl' /root/upgrade)
say kept $(tail -n 1 /etc/needrestart/conf.d/repliagent.conf)
systemctl restart replicore repliagent
say running $(programs)
wait_for healthy
follow restart install/07.sh

# The guide for installing again expects an external etcd that is bound to the former store.
cat >/root/replicore.yaml <<EOF
name: core-1
api: {listen: "127.0.0.1:16016"}
etcd: {endpoints: ["http://127.0.0.1:2379"]}
store: {url: "sqlite:///var/lib/replicante/core.db"}
EOF
replicore store adopt-etcd --config /root/replicore.yaml >>/root/errors

apt remove replicante-core replicante-agent
say removed $(systemctl is-active replicore repliagent)
say data $(ls -d /etc/replicante/*.yaml /var/lib/replicante/core.db /var/lib/replicante-agent/*)
apt purge replicante-agent
say agent_purged $(ls -d /etc/replicante/* /var/lib/replicante*)
apt purge replicante-core
apt purge replicante-ctl replicante-bench
say purged $(find / -xdev '(' -name '*repli*' -o -lname '*repli*' ')' -not -path '/root/*' -not -path '/var/lib/apt/lists/*' \
  -not -path '/srv/*' -not -path '/etc/apt/*')

apt install replicante-core replicante-ctl
cp /root/replicore.yaml /etc/replicante
follow again again/*.sh
systemctl start replicore
leader() { replictl leader --config /root/no-contexts | grep -o '^core-1'; }
wait_for leader
say leader "$(leader)"
sed 's/^/# /' /root/errors
journalctl -u replicore -u repliagent --no-pager | tail -n 40 | sed 's/^/# /'
echo complete=yes
systemctl poweroff
