package drivertest

import (
	"os"
	"strings"

	"github.com/replicante-io/playbooks/tests/wait"
)

// WantNeeded moves a path away from a running server. repliagent inspect must then say the text, and the server must fail to start.
// Afterwards the path is back, and the server is starting.
func (l *Lab) WantNeeded(s *Server, path, text string) {
	l.Helper()
	l.Must(os.Rename(path, path+".away"))
	l.WantDoomed(s, text)
	l.Must(os.Rename(path+".away", path))
	l.Must(s.Start())
}

// WantDoomed demands that repliagent inspect names a fault, and that the server ends by itself after a restart.
func (l *Lab) WantDoomed(s *Server, text string) {
	l.Helper()
	if printed, code := l.InspectServer(s); code != 1 && code != 2 || !strings.Contains(printed, text) {
		l.Errorf("want a finding with %q; got the exit code %d:\n%s", text, code, printed)
	}
	l.Restart(s)
	wait.Until(l, "the start fails: "+text, func() bool { return !s.Running() })
}

// InspectServer runs repliagent inspect with the login of the server's agent.
func (l *Lab) InspectServer(s *Server) (printed string, code int) {
	l.Helper()
	return l.Inspect("", l.inspectFlags(s)...)
}

// AwaitSound waits until repliagent inspect finds nothing wrong with a server, and returns the report.
func (l *Lab) AwaitSound(s *Server) string {
	l.Helper()
	return wait.ForText(l, "OK: no problem found", func() string {
		printed, _ := l.InspectServer(s)
		return printed
	})
}
