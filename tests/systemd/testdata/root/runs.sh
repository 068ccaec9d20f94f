# Functions that start runs on node r1, and report their results.

wait_for() { for _ in $(seq 600); do "$@" >/dev/null 2>&1 && return; sleep 0.2; done; echo "# not in time: $*"; }
state() { replictl run get last -o json | sed -n 's/^  "state": "\(.*\)",$/\1/p'; }
ended() { case $(state) in DONE | FAILED | CANCELLED) ;; *) false ;; esac; }
note() { sed 's/^/# /'; }
# has TEXT COMMAND… prints "yes" if the command's output contains TEXT.
has() { if "${@:2}" 2>&1 | tee /root/printed | tr -s ' \n' ' ' | grep -qF -- "$1"; then echo yes; else echo no; note </root/printed; fi; }
node_has() { replictl node get r1 -o wide | grep -q "$1"; }
# outcome starts a run, and prints how it has ended.
outcome() { replictl run start "$@" --yes >/root/printed 2>&1 || note </root/printed; wait_for ended; state; }
refused() { echo "$(outcome "${@:2}") $(has "$1" replictl run get last)"; }
version() { dpkg-query -W -f '${Version}' "$1"; }
end() {
  { cat /root/errors; replictl run get last; journalctl -u repliagent -n 30; } 2>&1 | note
  echo complete=yes
  exec systemctl poweroff
}
