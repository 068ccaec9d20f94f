package mysql

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// ownContainer finds the test's process at any address.
type ownContainer struct{ supervisor.Host }

func (ownContainer) Listener(string) (int, error) { return os.Getpid(), nil }

func TestANewCopyEndsAGapInAContainerToo(t *testing.T) {
	dir := t.TempDir()
	t.Chdir(dir)
	if err := errors.Join(os.Mkdir("shop", 0o700), os.WriteFile("shop/orders.ibd", nil, 0o600), os.WriteFile("mysql.ibd", nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if (machine.View{}).Created(dir).IsZero() {
		t.Skip("this file system does not tell when a file was made")
	}
	if !(gap{Since: time.Now().Add(-time.Hour)}).isReplaced(t.Context(), driver.Config{Host: ownContainer{}}, &server{address: "shop-db-1:3306"}) {
		t.Error("want the new files found; got the gap kept")
	}
}
