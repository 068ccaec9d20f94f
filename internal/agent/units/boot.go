package units

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	"github.com/coreos/go-systemd/v22/unit"
)

// StartsAtBoot reports whether the default target depends on a unit, directly or indirectly. For example, Debian starts
// postgresql@15-main through postgresql.service. A socket or a timer that would start the unit counts too.
func (m *Manager) StartsAtBoot(ctx context.Context, name string) (bool, error) {
	return m.startsBy(ctx, name, "WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy")
}

// StartsUnasked is like StartsAtBoot, but does not count a socket or a timer.
func (m *Manager) StartsUnasked(ctx context.Context, name string) (bool, error) {
	return m.startsBy(ctx, name, "WantedBy", "RequiredBy", "BoundBy", "UpheldBy")
}

func (m *Manager) startsBy(ctx context.Context, name string, relations ...string) (starts bool, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		target, err := conn.GetUnitPropertiesContext(ctx, "default.target")
		if err != nil {
			return fmt.Errorf("read the default target: %w", err)
		}
		seen := []string{name}
		for i := 0; i < len(seen) && !starts; i++ {
			all, err := conn.GetUnitPropertiesContext(ctx, seen[i])
			if err != nil {
				return fmt.Errorf("read unit %s: %w", seen[i], err)
			}
			if Property[string](all, "LoadState") != "loaded" {
				continue
			}
			starts = all["Id"] == target["Id"]
			var others []string
			for _, relation := range relations {
				others = append(others, Property[[]string](all, relation)...)
			}
			for _, by := range others {
				if untilBoot, _ := filepath.Glob("/run/systemd/system/" + by + ".*/" + seen[i]); len(untilBoot) == 0 && !slices.Contains(seen, by) {
					seen = append(seen, by)
				}
			}
		}
		return nil
	})
	return starts, err
}

// BootEnd returns when the boot had finished, on the monotonic clock. It returns 0 while the machine is booting.
func (m *Manager) BootEnd(ctx context.Context) (end time.Duration, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		text, err := conn.GetManagerPropertyContext(ctx, "FinishTimestampMonotonic")
		micros, _ := strconv.ParseInt(strings.TrimPrefix(text, "@t "), 10, 64)
		end = time.Duration(micros) * time.Microsecond
		return err
	})
	return end, err
}

// Mount is what systemd knows of a mount point.
type Mount struct {
	Name string
	// File is the unit's file, or "" if systemd has only noticed the mount. Source is the file from which a generator has made it.
	File, Source string
	Mounted      time.Duration // on the monotonic clock
	BySystemd    bool          // true if systemd has mounted it
}

// Mount reads the unit of a mount point.
func (m *Manager) Mount(ctx context.Context, path string) (mount Mount, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		name := unit.UnitNamePathEscape(path) + ".mount"
		all, err := conn.GetUnitPropertiesContext(ctx, name)
		began, ended := Property[uint64](all, "InactiveExitTimestampMonotonic"), Property[uint64](all, "ActiveEnterTimestampMonotonic")
		mount = Mount{name, Property[string](all, "FragmentPath"), Property[string](all, "SourcePath"), time.Duration(ended) * time.Microsecond, began < ended}
		return err
	})
	return mount, err
}

// Idle returns the names of the loaded services that do not run.
func (m *Manager) Idle(ctx context.Context) (names []string, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		listed, err := conn.ListUnitsByPatternsContext(ctx, []string{"inactive", "failed", "activating"}, []string{"*.service"})
		for _, unit := range listed {
			if unit.LoadState == "loaded" {
				names = append(names, unit.Name)
			}
		}
		return err
	})
	return names, err
}
