package units

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Command says how systemd will start a service the next time.
type Command struct {
	// Args begins with the program. Variables such as $OPTIONS are not expanded. Args is nil unless the service has exactly one ExecStart.
	Args []string
	Dir  string // the working directory, or "" if it is the user's home
	PID  int    // the current main process, or 0
	// Stale is true if the unit's files have changed since systemd read them.
	Stale bool
}

// Command reads the start command of a service.
func (m *Manager) Command(ctx context.Context, name string) (c Command, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		all, err := conn.GetAllPropertiesContext(ctx, name)
		if err != nil {
			return fmt.Errorf("read unit %s: %w", name, err)
		}
		c = Command{PID: int(property[uint32](all, "MainPID")), Stale: property[bool](all, "NeedDaemonReload")}
		if dir := strings.TrimLeft(property[string](all, "WorkingDirectory"), "!-"); dir != "~" {
			c.Dir = cmp.Or(dir, "/")
		}
		if commands := property[[][]any](all, "ExecStart"); len(commands) == 1 && len(commands[0]) > 1 {
			c.Args, _ = commands[0][1].([]string)
		}
		return nil
	})
	return c, err
}
