package tunnel

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
)

func TestDiscoveredReplicasOutliveTheAgentButNotItsConfiguration(t *testing.T) {
	dir, own := filepath.Join(t.TempDir(), "data"), []string{"https://b/"}
	check := func(when string, configured []string, want ...string) {
		t.Helper()
		if got := LoadDiscovered(dir, configured).After(configured); !slices.Equal(got, slices.Concat(configured, want)) {
			t.Errorf("%s: want %v after the configured; got %v", when, want, got)
		}
	}
	d := LoadDiscovered(dir, own)
	if d.remember([]string{"https://a", "https://b", "https://c"}) == nil {
		t.Fatal("want an error without the directory")
	}
	_ = os.Mkdir(dir, 0o700)
	_ = d.remember([]string{"https://b"})
	check("after a failed write, and while two are down", own, "https://a", "https://c")
	check("with another control plane", []string{"https://other"})
	for i := range 9 {
		_ = d.remember([]string{fmt.Sprint("https://n", i)})
	}
	check("after many replacements", own, "https://n4", "https://n5", "https://n6", "https://n7", "https://n8")
	for _, damaged := range []string{"", "{", `{"configured": ["https://b"], "replicas": ["no URL"]}`} {
		_ = os.WriteFile(d.path, []byte(damaged), 0o600)
		check(damaged, own)
	}
}

func TestADiskThatHangsDoesNotDelayAReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, recovered, want := t.TempDir(), make(chan struct{}), []string{"https://a", "https://b"}
		discovered := LoadDiscovered(dir, nil)
		discovered.write = func(path string, content []byte, mode os.FileMode) error {
			<-recovered
			return os.WriteFile(path, content, mode)
		}
		d := NewDialer(DialerConfig{Discovered: discovered})
		for _, url := range want {
			d.recordReplicas(announcement{Replicas: []string{url}})
			synctest.Wait()
		}
		if got := usable(d.ranked()); !slices.Equal(got, want) {
			t.Errorf("want %v to dial; got %v", want, got)
		}
		close(recovered)
		d.Close()
		if got := LoadDiscovered(dir, nil).After(nil); !slices.Equal(got, want) {
			t.Errorf("want %v saved in the end; got %v", want, got)
		}
	})
}
