package agent

import (
	"fmt"
	"strings"
	"testing"
)

func TestACommandThatMayNotWriteIsToldHow(t *testing.T) {
	const denied = "dpkg: error processing archive redis.deb (--unpack):\n unable to create '/usr/bin/redis-server.dpkg-new': Read-only file system\n"
	for name, c := range map[string]struct {
		output   string
		readOnly string
		want     []string
	}{
		"/usr":                         {denied, "/usr", []string{"makes /usr read-only", `"[Service]" and "ProtectSystem=no"`}},
		"a home directory":             {"cp: cannot create '/root/x': Read-only file system", "/home", []string{`"[Service]" and "ProtectHome=no"`}},
		"a disk, and a protected /usr": {"cp: cannot create '/srv/x': Read-only file system", "/usr", nil},
		"another reason":               {"no space left on device", "/usr", nil},
		"a disk that is read-only":     {denied, "", nil},
		"in the words of a Go tool":    {"open /proc/sys/vm/swappiness: read-only file system", "/proc/sys", []string{"ProtectKernelTunables=no"}},
	} {
		hint := readOnlyHint(c.output, func(directory string) bool { return directory == c.readOnly })
		if c.want == nil && hint != nil {
			t.Errorf("%s: %s", name, hint)
		}
		for _, want := range c.want {
			if !strings.Contains(fmt.Sprint(hint), want) {
				t.Errorf("%s: %q does not contain %s", name, hint, want)
			}
		}
	}
}
