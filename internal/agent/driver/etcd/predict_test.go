package etcd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// optionsOf takes flags and variables as words. If there is a text, it is the content of --config-file.
func optionsOf(t *testing.T, words, text string) *options {
	l := needs.Launch{Env: map[string]string{}}
	for word := range strings.FieldsSeq(words) {
		if name, value, _ := strings.Cut(word, "="); strings.HasPrefix(name, "ETCD_") {
			l.Env[name] = value
		} else {
			l.Args = append(l.Args, word)
		}
	}
	if file := filepath.Join(t.TempDir(), "etcd.yml"); text != "" {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		l.Args = append(l.Args, "--config-file", file)
	}
	return readOptions(new(needs.Process), l)
}

func TestTheNextOptionsAreComparedWithThoseOfTheStart(t *testing.T) {
	const same = "--data-dir /data --heartbeat-interval=200 "
	now := optionsOf(t, same, "")
	for _, c := range []struct{ words, text, want string }{
		{"ETCD_DATA_DIR=/data/ ETCD_HEARTBEAT_INTERVAL=200 ETCD_ELECTION_TIMEOUT=1000 --initial-cluster-state existing", "", ""},
		{"--heartbeat-interval=1", "data-dir: /data\nheartbeat-interval: 200", ""},
		{"--data-dir=/secret", "", "data-dir > heartbeat-interval 200>100"},
		{same + "--snapshot-cuont=5", "", "its unit has an option that etcd does not know"},
		{same + "--force-new-cluster", "", "force-new-cluster false>true"},
		{same + "--listen-peer-urls=http://db-1:2380,http://[::1]:2380", "", "listen-peer-urls http://localhost:2380>http://db-1:2380,http://[::1]:2380 " +
			"its unit has a host name in listen-peer-urls, and etcd listens only on IP addresses"},
		{same + "ETCD_DATA_DIR=/data", "", "etcd rejects ETCD_DATA_DIR, because a flag sets the same"},
	} {
		var got []string
		next := optionsOf(t, c.words, c.text)
		for _, change := range next.changes(now) {
			got = append(got, change.Name, change.Before+">"+change.After)
		}
		for _, fault := range next.faults(now, program{version: "3.4.23"}) {
			got = append(got, fault.Cause)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: want %q; got %q", c.words, c.want, got)
		}
	}
}

func TestForceNewClusterIsAHarmInEverySpellingIfThereAreOtherMembers(t *testing.T) {
	for _, c := range []struct {
		words, text string
		on          bool
	}{{"--force-new-cluster", "", true}, {"ETCD_FORCE_NEW_CLUSTER=True", "", true}, {"ETCD_FORCE_NEW_CLUSTER=1", "", true}, {"", "force-new-cluster: yes", true},
		{"ETCD_FORCE_NEW_CLUSTER=False", "", false}, {"", "force-new-cluster: no", false}, {"", "", false}} {
		for _, members := range []int{1, 3} {
			var p driver.Prediction
			var l needs.List
			optionsOf(t, c.words, c.text).judgeNewCluster(members, &p, &l)
			if (len(p.Harms) == 1) != (c.on && members > 1) || (len(l.Faults) == 1) != (c.on && members == 1) {
				t.Errorf("%s%s with %d members: want it found: %t; got %v and %v", c.words, c.text, members, c.on, p.Harms, l.Faults)
			}
		}
	}
}
