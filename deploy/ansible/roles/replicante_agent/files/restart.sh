#!/bin/sh
# Usage: restart.sh UNIT FILE WHEN [check]
#
# Restarts the agent if its binary or config file has changed since it started. WHEN is "always", "never", or "idle" (only while
# no action runs). The script prints "restarted", or the reason why a needed restart was postponed. It prints nothing if no restart
# is needed. With "check", it prints the same but does not restart the agent.
set -e
unit=$1.service file=$2
shift 2
systemctl --quiet is-active "$unit" || exit 0
started=$(date +%s -d "$(TZ=UTC systemctl show --property ExecMainStartTimestamp --value "$unit")")
# Add a second, because systemd truncates the start time to whole seconds.
changed=$(find /usr/bin/repliagent "$file" -newerct "@$((started + 1))")
test -n "$changed" || exit 0

waits() {
	# shellcheck disable=SC2086 # there can be two files, each on its line
	echo "the agent waits for a restart, to use the new" $changed"$1"
	exit 0
}
case $1 in
never) waits ;;
idle) # stopping a busy agent would kill its running action
	case $(systemctl show --property StatusText --value "$unit") in
	idle) ;;
	'') waits ": it is too old to say whether an action is running; pause its runs, and set replicante_agent_restart to always" ;;
	*) waits ": an action is running; run the role again later" ;;
	esac
	;;
esac
test "$2" = check || systemctl restart "$unit"
echo restarted
