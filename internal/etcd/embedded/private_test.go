//go:build outside

package embedded

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestAPrivateEtcdDropsOldValuesAndItsLogByItself(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "etcd")
	private, err := StartPrivate(t.Context(), dir)
	if err != nil {
		t.Fatal(err)
	}
	defer private.Close()
	client, err := etcd.Dial(etcd.DialConfig{Endpoints: []string{PrivateEndpoint}, Dialer: private.Dial})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	const writes = 8000 // 40 MB, or ten WAL files
	for range writes {
		if _, err := client.Put(t.Context(), "key", strings.Repeat("x", 5<<10)); err != nil {
			t.Fatal(err)
		}
	}
	wait.Within(5*time.Minute).Until(t, "old values are gone, and most of the log", func() bool {
		_, err := client.Get(t.Context(), "key", clientv3.WithRev(writes-1))
		log, _ := os.ReadDir(filepath.Join(dir, "member", "wal"))
		return errors.Is(err, rpctypes.ErrCompacted) && len(log) <= 5
	})
}
