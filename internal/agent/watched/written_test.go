package watched

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheHashesAreRead(t *testing.T) {
	patterns := []string{"kept.conf", "edited.conf"} // relative, so that they match in each copy of the folder
	running := Server{StartID: "first", Started: func() *time.Time { return new(time.Now().Add(time.Minute)) }}
	stored.Each(t, func(t *testing.T, dir string) {
		t.Run("record", func(t *testing.T) { // its end restores the working directory
			t.Chdir(dir)
			stored.Must(t, os.WriteFile("kept.conf", []byte("port 1\n"), 0o600), os.WriteFile("edited.conf", []byte("port 2\n"), 0o600))
			files := New(patterns, dir)
			files.Observe(Server{Down: true})
			files.Observe(running)
			stored.Must(t, files.Save(), os.WriteFile("edited.conf", []byte("port 3\n"), 0o600))
		})
	}, func(t *testing.T, dir string) {
		t.Chdir(dir)
		files := New(patterns, dir)
		stored.Keeps(t, stored.Read(t, dir, "watched.json"), files.history)
		if got := files.Observe(running); !slices.Equal(got.Changed, []string{"edited.conf"}) || got.Unknown != "" {
			t.Errorf("want only edited.conf changed since the server's start; got %+v", got)
		}
	})
}
