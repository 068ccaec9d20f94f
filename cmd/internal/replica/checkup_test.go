package replica_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/etcdtest"
)

func (r *running) checkup() record.Checkup {
	r.t.Helper()
	checkup, err := r.plane.Checkup(r.t.Context())
	if err != nil {
		r.t.Fatal(err)
	}
	return checkup
}

// This test needs its own etcd, because it compacts etcd and raises an alarm.
func TestACheckupReadsEtcd(t *testing.T) {
	cluster := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, cluster)
	i := &installation{t: t, cluster: cluster, etcd: etcd, prefix: "/checkup"}
	r := i.start(i.config("core-1", i.sqlite()), nil)
	r.ready()
	well := r.checkup()
	if member := well.Etcd.Members[0]; len(well.Findings) > 0 || well.Store.Kind != "sqlite" || well.Etcd.Uncompacted < 2 || member.Version == "" || member.Bytes == 0 {
		t.Fatalf("want no findings, and the facts of the store and etcd; got %+v, %+v", well, well.Etcd)
	}

	if _, err := etcd.Compact(t.Context(), well.Etcd.Uncompacted); err != nil {
		t.Fatal(err)
	}
	if _, err := pb.NewMaintenanceClient(etcd.ActiveConnection()).Alarm(t.Context(),
		&pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, Alarm: pb.AlarmType_NOSPACE, MemberID: 1}); err != nil {
		t.Fatal(err)
	}
	if full := r.checkup(); !full.Findings.Has(record.FindingEtcdAlarm) || full.Etcd.Uncompacted != 0 {
		t.Errorf("want the alarm of an etcd that has been compacted; got %+v, %+v", full.Findings, full.Etcd)
	}
}

func checkupWithoutStore(t *testing.T, i *installation) {
	const password = "hunter2"
	noMongo := httptest.NewServer(http.NotFoundHandler())
	defer noMongo.Close()
	defer noMongo.CloseClientConnections()
	address := noMongo.Listener.Addr().String()
	c := i.config("core-1", "mongodb://replicante:"+password+"@"+address+"/?replicaSet=rs0&serverSelectionTimeoutMS=100")
	c.Store.Database = "replicante"
	hook := config.Hook{Name: "pager", Format: "pagerduty", URLFile: filepath.Join(t.TempDir(), "url"), SecretFile: filepath.Join(t.TempDir(), "key")}
	for file, content := range map[string]string{hook.URLFile: "http://me:" + password + "@" + address + "/" + password, hook.SecretFile: password} {
		if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	c.Notify = []config.Hook{hook}
	checkup := i.start(c, nil).checkup()
	report, _ := json.Marshal(checkup)
	if !checkup.Findings.Has(record.FindingStoreUnreachable) || checkup.Store.Kind != "mongodb" || strings.Contains(string(report), password) {
		t.Errorf("want a store that does not answer, and no password; got %s", report)
	}
}

func checkupOfEmbeddedEtcd(t *testing.T, i *installation) {
	c := i.config("core-1", i.sqlite())
	c.Etcd.Endpoints = nil
	r := i.start(c, nil)
	r.ready()
	if got := r.checkup(); len(got.Findings) > 0 || !got.Etcd.Embedded || got.Etcd.Members[0].Bytes == 0 {
		t.Errorf("want no findings, and an embedded etcd with its size; got %+v, %+v", got.Findings, got.Etcd)
	}
}
