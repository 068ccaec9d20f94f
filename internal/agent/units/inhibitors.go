package units

import (
	"context"
	"fmt"
	"slices"
	"strings"

	godbus "github.com/godbus/dbus/v5"
)

// ShutdownBlockers returns the processes that have asked logind to block a shutdown. A machine without D-Bus or logind has none.
func ShutdownBlockers(ctx context.Context) (pids []int, err error) {
	const logind = "org.freedesktop.login1"
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	conn, err := godbus.ConnectSystemBus(godbus.WithContext(ctx))
	if err != nil {
		return nil, ctx.Err()
	}
	defer conn.Close()
	var runs bool
	if err := conn.BusObject().CallWithContext(ctx, "org.freedesktop.DBus.NameHasOwner", 0, logind).Store(&runs); err != nil || !runs {
		return nil, err
	}
	var inhibitors []struct {
		What, Who, Why, Mode string
		UID, PID             uint32
	}
	if err := conn.Object(logind, "/org/freedesktop/login1").CallWithContext(ctx, logind+".Manager.ListInhibitors", 0).Store(&inhibitors); err != nil {
		return nil, fmt.Errorf("list logind's inhibitors: %w", err)
	}
	for _, inhibitor := range inhibitors {
		// Daemons such as unattended-upgrades hold an inhibitor of the mode "delay" for as long as they run.
		if inhibitor.Mode != "delay" && slices.Contains(strings.Split(inhibitor.What, ":"), "shutdown") {
			pids = append(pids, int(inhibitor.PID))
		}
	}
	slices.Sort(pids)
	return slices.Compact(pids), nil
}
