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

func TestASettingThatKafkaRejectsIsNamed(t *testing.T) {
	t.Parallel()
	l := start(drivertest.NewLab(t), newest, combined)
	s, file := l.Servers[0], filepath.Join(l.Dir, "kafka-1.properties")
	for _, c := range [][2]string{
		{"log.dirs=" + filepath.Join(l.Dir, "kafka-1") + "," + filepath.Join(l.Dir, "added"), "kafka-storage.sh format"},
		{"log.retention.hours=168 # one week", "rejects the value"},
		{"node.id=7", "would reject its data directories"},
		{"process.roles=broker", "exactly the controllers"},
		{"security.inter.broker.protocol=PLAINTEXT", "is set too"},
		{"advertised.listeners=BROKER://0.0.0.0:9092", "cannot connect"},
		{"advertised.listeners=OTHER://127.0.0.1:9092", "lacks that listener"},
		{"listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT", "lacks one of its listeners"},
	} {
		l.Command("sed", "-i", "$alog.retention.hours = 0168", file)
		l.AwaitSound(s)
		l.Command("sed", "-i", "$a"+c[0], file)
		l.WantDoomed(s, c[1])
		l.Command("sed", "-i", "$d", file)
		l.Must(s.Start())
	}
}
