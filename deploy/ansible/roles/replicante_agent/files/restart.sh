#!/bin/sh
# restart.sh WHEN [check]: restarts the agent if its program or configuration has changed since it was started. WHEN is idle (only while no
# action runs), always or never. It prints "restarted", why the agent waits for a restart, or nothing; with check it does no more than that.
set -e
systemctl --quiet is-active repliagent || exit 0
started=$(date +%s -d "$(TZ=UTC systemctl show --property ExecMainStartTimestamp --value repliagent)")
# systemd shows the start without its fraction of a second.
changed=$(find /usr/bin/repliagent /etc/replicante/repliagent.yaml -newerct "@$((started + 1))")
test -n "$changed" || exit 0

waits() {
	# shellcheck disable=SC2086 # there can be two files, each on its line
	echo "the agent waits for a restart, to use the new" $changed"$1"
	exit 0
}
# An agent that stops kills the action that it runs.
busy() {
	case $(systemctl show --property StatusText --value repliagent) in
	idle) false ;;
	'') grep -qsz '^REPLICANTE_ACTION_ID=' /proc/[0-9]*/environ ;; # an earlier version has no status; its commands have this variable
	esac
}
case $1 in
never) waits ;;
idle) if busy; then waits ": an action is running; run the role again later"; fi ;;
esac
test "$2" = check || systemctl restart repliagent
echo restarted
