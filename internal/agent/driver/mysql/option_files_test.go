package mysql

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// optionCase is a main option file and a command line. DIR stands for the folder of the files, and ADDR for the start of an address.
type optionCase struct {
	name, file, args string
	nodes            string // the rest of the expected address
	bootstraps       bool
	doubt            string // a part of the expected error
}

var optionCases = []optionCase{
	{name: "the last value wins", file: "ADDRa\nADDR\n"},
	{name: "dashes, loose, quotes and comments", file: " loose-wsrep-cluster_address = \"gcomm://a,b\" # c\r\n#ADDR\n;ADDR\n", nodes: "a,b"},
	{name: "groups of other programs and versions", file: "ADDRa\n[sst]\nADDR\n[mariadb-5.5]\nADDR\n[mysqld.2]\nADDR\n[ galera]\nADDR\n", nodes: "a"},
	{name: "a group in capitals", file: "ADDR\n[GALERA ] # c\nADDRa", nodes: "a"},
	{name: "the group of this release", file: "ADDR\n[mariadbd-RELEASE]\nADDRa\n", nodes: "a"},
	{name: "a group suffix", file: "ADDR\n[mysqld.2]\nADDRa\n", args: "--defaults-group-suffix=.2", nodes: "a"},
	{name: "an include in another group", file: "ADDR\n[client]\n!include DIR/d/1.cnf\nADDR\n", nodes: "1"},
	{name: "a missing include", file: "ADDRa\n!include DIR/none\n", nodes: "a"},
	{name: "a folder", file: "ADDR\n!includedir DIR/d/", nodes: "2"},
	{name: "a world-writable file", file: "ADDRa\n!include DIR/open\n", nodes: "a"},
	{name: "the command line wins", file: "ADDR\n", args: "--ADDRa", nodes: "a"},
	{name: "a value as the next argument", file: "ADDRa\n", args: "--wsrep-cluster-address gcomm://"},
	{name: "a bootstrap in the file", file: "ADDRa\nwsrep-new-cluster\n", nodes: "a", bootstraps: true},
	{name: "a bootstrap that is turned off", file: "ADDRa\nwsrep-new-cluster\nwsrep_new_cluster=OFF\n", nodes: "a"},
	{name: "no address", doubt: "in any option file"},
	{name: "an abbreviation", file: "ADDR\nwsrep_cluster_addr=secret\n", doubt: "main:3"},
	{name: "an open quote", file: "wsrep_cluster_address='secret#'\n", doubt: "main:2"},
	{name: "an open group", file: "ADDR\n[secret\n", doubt: "main:3"},
	{name: "a long line", file: "ADDR" + strings.Repeat("secret", 700), doubt: "main:2"},
	{name: "an include without a newline", file: "ADDR\n!include DIR/d/1.cnf", doubt: "main:3"},
	{name: "a relative include", file: "ADDR\n!includedir secret\n", doubt: "relative path"},
	{name: "a missing folder", file: "ADDR\n!includedir DIR/secret\n", doubt: "a folder that does not exist"},
	{name: "a loop", file: "ADDR\n!include DIR/main\n", doubt: "too many includes"},
	{name: "a FIFO", file: "ADDR\n!include DIR/fifo\n", doubt: "cannot read a file"},
	{name: "a file of another user", file: "ADDRa\n!include DIR/closed\n", doubt: "may not read"},
}

// unprivileged returns the View of a user who may not read a file with the mode 0.
func unprivileged(t *testing.T) machine.View {
	if err := os.Chmod(filepath.Dir(t.TempDir()), 0o755); err != nil {
		t.Fatal(err)
	}
	return machine.View{}.As(machine.User{UID: 65534, GID: 65534})
}

func writeOptions(t *testing.T, path, lines string, mode os.FileMode) {
	content := "[mysqld]\n" + strings.ReplaceAll(lines, "ADDR", "wsrep_cluster_address=gcomm://")
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(content), mode), os.Chmod(path, mode)); err != nil {
		t.Fatal(err)
	}
}

// write creates the files of the case, and returns the command line.
func (c optionCase) write(t *testing.T, release string) []string {
	dir := t.TempDir()
	fill := strings.NewReplacer("DIR", dir, "RELEASE", release, "ADDR", "wsrep_cluster_address=gcomm://").Replace
	for name, lines := range map[string]string{"main": fill(c.file), "d/1.cnf": "ADDR1", "d/2.x.cnf": "ADDR2", "d/3.cnf.old": "ADDR3"} {
		writeOptions(t, dir+"/"+name, lines, 0o644)
	}
	writeOptions(t, dir+"/open", "ADDR", 0o666)
	writeOptions(t, dir+"/closed", "ADDR", 0)
	if err := syscall.Mkfifo(dir+"/fifo", 0o644); err != nil {
		t.Fatal(err)
	}
	return strings.Fields(fill("--defaults-file=DIR/main " + c.args))
}

func TestTheClusterAddressIsReadFromOptionFiles(t *testing.T) {
	for _, c := range optionCases {
		switch got, err := readGaleraOptions(process{view: unprivileged(t), args: c.write(t, "10.11")}, "10.11"); {
		case c.doubt != "":
			if text := fmt.Sprint(err); !strings.Contains(text, c.doubt) || strings.Contains(text, "secret") || got.address != nil {
				t.Errorf("%s: want only the doubt %q; got %+v, %v", c.name, c.doubt, got, err)
			}
		case err != nil || got.address.value != "gcomm://"+c.nodes || (got.newCluster != nil) != c.bootstraps:
			t.Errorf("want %+v; got %+v, %+v, %v", c, got.address, got.newCluster, err)
		}
	}
}

func TestEachDefaultFileOverridesTheEarlierFiles(t *testing.T) {
	dir := t.TempDir()
	p := process{view: unprivileged(t), etc: dir, args: []string{"--defaults-extra-file=" + dir + "/extra"}, env: map[string]string{"HOME": dir, "MYSQL_HOME": dir + "/base"}}
	for _, name := range []string{"/my.cnf", "/mysql/my.cnf", "/base/my.cnf", "/extra", "/.my.cnf"} {
		writeOptions(t, dir+name, "ADDR", 0o644)
		if got, err := readGaleraOptions(p, "10.11"); err != nil || got.address.file != dir+name {
			t.Errorf("want the address from %s; got %+v, %v", name, got.address, err)
		}
	}
}

func TestAFoundersFlagIsNotTakenForPermanent(t *testing.T) {
	args := optionCase{file: "ADDRa", args: "--wsrep-new-cluster"}.write(t, "10.11")
	for byHand, env := range map[bool]map[string]string{true: nil, false: {"_WSREP_NEW_CLUSTER": "--wsrep-new-cluster"}} {
		if got, err := readGaleraOptions(process{view: unprivileged(t), args: args, env: env}, "10.11"); err != nil || got.newCluster != nil || got.bootstrappedByHand != byHand {
			t.Errorf("with %v: want no bootstrap, and doubt %t; got %+v, %v", env, byHand, got, err)
		}
	}
}

func FuzzOptionFile(f *testing.F) {
	for _, c := range optionCases {
		f.Add("[mysqld]\n" + strings.ReplaceAll(c.file, "ADDR", "wsrep_cluster_address=gcomm:"))
	}
	f.Fuzz(func(t *testing.T, content string) {
		content = strings.ReplaceAll(content, "/", "") // without absolute paths, no include is opened
		for _, setter := range []optionSetter{new(galeraOptions).set, (&readOnlyOptions{found: map[string]option{}}).set} {
			r := optionReader{groups: []string{"mysqld"}, setter: setter}
			if err := r.parse("main", content, 0); err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("want no text of the file in the error; got %v", err)
			}
		}
	})
}
