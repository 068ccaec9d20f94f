// Package systemd notifies systemd that a daemon is ready, alive and stopping. It does nothing for a daemon that systemd
// has not started.
package systemd

import (
	"context"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// Notify tells systemd that the daemon is ready, and then feeds the watchdog whenever alive() returns true. When ctx ends, it
// tells systemd that the daemon is stopping, and returns.
func Notify(ctx context.Context, alive func(context.Context) bool) {
	_, _ = daemon.SdNotify(false, daemon.SdNotifyReady) // if this fails, the unit fails to start and systemd logs that
	defer func() { _, _ = daemon.SdNotify(false, daemon.SdNotifyStopping) }()
	interval, err := daemon.SdWatchdogEnabled(false)
	if err != nil || interval <= 0 {
		<-ctx.Done()
		return
	}
	tick := time.NewTicker(interval / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			checking, cancel := context.WithTimeout(ctx, interval/3)
			if alive(checking) {
				_, _ = daemon.SdNotify(false, daemon.SdNotifyWatchdog)
			}
			cancel()
		}
	}
}

// SetStatus sets the line that systemctl status shows for the daemon.
func SetStatus(line string) { _, _ = daemon.SdNotify(false, "STATUS="+line) }
