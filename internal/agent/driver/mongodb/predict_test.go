package mongodb

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

func optionsOf(t *testing.T, text string, args ...string) *startOptions {
	file := filepath.Join(t.TempDir(), "mongod.conf")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return readOptions(&needs.Process{Next: needs.Launch{Args: append(args, "-f", file)}})
}

func TestTheFileIsComparedWithTheRunningOptions(t *testing.T) {
	running := map[string]runningOption{"config": {"/etc/mongod.conf", false}, "net.port": {"27017", true}, "storage.dbPath": {"/data", false}}
	const same = "net: {port: 27017}\nstorage: {dbPath: /data}\n"
	for _, c := range []struct{ text, args, want string }{
		{same, "", ""},
		{"net.port: '27017'\nstorage: {dbPath: /data, directoryPerDB: false}", "", ""},
		{"port = 27017 # the old format\ndbpath = /data", "", ""},
		{"net: {port: 1}", "--port 27017 --dbpath=/data", ""},
		{"net: {port: 1}\nstorage: {dbPath: /secret}", "", "net.port 27017>1 storage.dbPath >"},
		{"storage: {dbPath: /data}", "", "net.port 27017>(default)"},
		{same + "net: {tls: {certificateKeyFilePassword: 1234}}", "", "net.tls.certificateKeyFilePassword >"},
		{same + "net: {bindIpp: secret}", "", "unknown on line 3"},
	} {
		var got []string
		o := optionsOf(t, c.text, strings.Fields(c.args)...)
		for _, change := range o.changes(running) {
			got = append(got, change.Name, change.Before+">"+change.After)
		}
		for _, fault := range o.rejected(runningWith(running), build{}) {
			if got = append(got, fmt.Sprint("unknown on line ", fault.Line)); strings.Contains(fault.Cause, "bindIpp") {
				t.Errorf("want no text of the file in %q", fault.Cause)
			}
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%q: want %q; got %q", c.text, c.want, got)
		}
	}
}

func FuzzOptions(f *testing.F) {
	f.Add("net:\n\tport: 1", "--port")
	f.Add("port = 1\nsetParameter = a=b", "--bind_ip=a,/b")
	f.Fuzz(func(t *testing.T, text, arg string) {
		o := optionsOf(t, text, arg)
		o.changes(nil)
		o.rejected(runningWith(nil), build{community: true})
		if l := o.listNeeds(new(needs.Process), nil, false); o.doubt != "" && len(l.Data) > 0 {
			t.Errorf("want no needs from a file that is in doubt; got %+v", l.Data)
		}
	})
}

func runningWith(options map[string]runningOption) running { return running{options: options} }
