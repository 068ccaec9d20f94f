//go:build integration && outside

package replica_test

import (
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/tests/etcdtest"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestWhatCannotBeStoredInMongoDBIsRefusedWhereItEnters(t *testing.T) {
	// This call must come first, because etcdtest.Start changes the working directory.
	set := testenv.MongoSet(t, 1)
	cluster := etcdtest.Start(t, 1)
	etcd, _ := etcdtest.Dial(t, cluster)
	i := &installation{t: t, cluster: cluster, etcd: etcd, prefix: "/entry"}
	c := i.config("core-1", set.URL)
	c.Store = config.Store{URL: set.URL, Database: "entry"}
	whatEnters(t, i, i.start(c, nil))
}
