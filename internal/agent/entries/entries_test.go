package entries

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

func folderWith(t *testing.T, all ...Entry) Dir {
	t.Helper()
	d := Dir(filepath.Join(t.TempDir(), "machine.d"))
	for _, e := range all {
		if err := d.Write(e); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

func wantEntries(t *testing.T, d Dir, want ...Entry) {
	t.Helper()
	if got, err := d.Read(); err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("want %v; got %v, %v", want, got, err)
	}
}

var (
	etcd    = Entry{Cluster: "dcs", Node: "db-1", File: "/b.yaml", Host: "db-1", Driver: "etcd", Packages: []string{"etcd-server"}}
	patroni = Entry{Cluster: "orders", Node: "db-1", File: "/a.yaml", Host: "db-1", Driver: "patroni"}
)

func TestAnEntryRepeatsTheAgentsFile(t *testing.T) {
	c, err := config.ParseAgent("a.yaml", "node: {id: db-1, cluster: orders}\napi: {listen: 127.0.0.1:16018}\nreplicas: [http://127.0.0.1:16016]\n"+
		"datastore: {driver: redis, address: 'shop:6379', container: {name: shop}}\n")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	t.Chdir(dir)
	host, _ := os.Hostname()
	want := Entry{Cluster: "orders", Node: "db-1", File: filepath.Join(dir, "a.yaml"), Host: host, Driver: "redis", Address: "shop:6379", Container: "shop", Engine: "docker"}
	if got := Of("a.yaml", &c); !reflect.DeepEqual(got, want) {
		t.Errorf("want %+v; got %+v", want, got)
	}
}

func TestEntriesAreReadInOrderAndRemovedOneByOne(t *testing.T) {
	wantEntries(t, folderWith(t))
	wantEntries(t, "")
	ninth, tenth := Entry{Cluster: "orders", Node: "db-9"}, Entry{Cluster: "orders", Node: "db-10"}
	d := folderWith(t, tenth, patroni, ninth, etcd, patroni)
	wantEntries(t, d, etcd, patroni, ninth, tenth)
	for range 2 {
		if err := d.Remove(patroni.Key()); err != nil {
			t.Fatal(err)
		}
	}
	wantEntries(t, d, etcd, ninth, tenth)
}

func TestNoNameLeavesTheFolderOrTakesTheFileOfAnother(t *testing.T) {
	all := []Entry{{Cluster: "../a", Node: "b/c"}, {Cluster: "a", Node: "b@c"}, {Cluster: "a@b", Node: "c"}}
	wantEntries(t, folderWith(t, all...), all...)
}

func TestABadFileIsReportedAndHidesNoOther(t *testing.T) {
	for name, text := range map[string]string{"broken.json": "{", "copy.json": `{"cluster": "dcs", "node": "db-1"}`, "notes.txt": "{"} {
		d := folderWith(t, etcd)
		if err := os.WriteFile(filepath.Join(string(d), name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		got, err := d.Read()
		if reported := err != nil && strings.Contains(err.Error(), name); reported != (name != "notes.txt") || !reflect.DeepEqual(got, []Entry{etcd}) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

func TestOnlyANodeWithAnEntryHasNeighbours(t *testing.T) {
	d := folderWith(t, etcd, patroni)
	if got, err := d.Beside(patroni.Key()); err != nil || !reflect.DeepEqual(got, []Entry{etcd}) {
		t.Errorf("want the other entry; got %v, %v", got, err)
	}
	if got, err := d.Beside(record.NodeKey{Cluster: "cache", Node: "db-1"}); err != nil || got != nil {
		t.Errorf("want no neighbours of a node without an entry; got %v, %v", got, err)
	}
}

func TestARefreshChangesOnlyTheEntryOfTheSameFileAndKeepsItsHost(t *testing.T) {
	d := folderWith(t, etcd)
	edited, copied := etcd, etcd
	edited.Unit, edited.Host = "etcd", "clone"
	copied.Unit, copied.File = "other", "/copy.yaml"
	for _, e := range []Entry{edited, copied, patroni} {
		if err := d.Refresh(e); err != nil {
			t.Fatal(err)
		}
	}
	edited.Host = etcd.Host
	wantEntries(t, d, edited)
}
