//go:build outside

package kafka

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
)

func TestWhatTheNextStartLacksIsNamed(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined)
	s, file := l.Servers[0], filepath.Join(l.Dir, "kafka-1.properties")
	l.AwaitSound(s)
	l.WantNeeded(s, file, "its configuration file does not exist")
	l.AwaitSound(s)
	add := func(line string) { l.Command("sed", "-i", "$a"+line, file) }
	add("num.io.threads=3")
	if printed := l.AwaitSound(s); !strings.Contains(printed, file+" has changed since the server started") {
		t.Errorf("want the edited file named as not checked; got %s", printed)
	}
	add("log.dirs=" + filepath.Join(l.Dir, "other"))
	l.WantDoomed(s, "where its data is not")
	l.Command("sed", "-i", "$d", file)
	l.Must(s.Start())
	l.AwaitSound(s)
	l.Command("sed", "-i", "s|BROKER://127.0.0.1|BROKER://192.0.2.77|", file)
	l.WantDoomed(s, "lacks the address 192.0.2.77")
}
