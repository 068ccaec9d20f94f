package output

import (
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheOutputIsRead(t *testing.T) {
	open := func(t *testing.T, dir string) *Store {
		s := OpenStore(dir, Config{}, func(id string) bool { return id == "action" }, hclog.NewNullLogger())
		t.Cleanup(s.Close)
		return s
	}
	stored.Each(t, func(t *testing.T, dir string) {
		w := open(t, dir).Create("action")
		w.Write(wire.Stdout, []byte("café\n"))
		w.Write(wire.Stderr, []byte("warning\n"))
		w.skip(100)
		w.Write(wire.Stdout, []byte("done\n"))
		w.Close()
	}, func(t *testing.T, dir string) {
		s := open(t, dir) // the copies are new files, so they have not expired
		o, _ := s.Find("action")
		if o == nil {
			t.Fatal("want the action's output; got none")
		}
		var lines []wire.OutputLine
		for line := range s.NewReader(o, wire.OutputRequest{}).Lines() {
			lines = append(lines, line)
		}
		stored.Keeps(t, []byte(`[{"offset": 0, "stream": "stdout", "text": "café\n"}, {"offset": 6, "stream": "stderr", "text": "warning\n"},
			{"offset": 114, "stream": "stdout", "text": "done\n"}]`), lines)
	})
}
