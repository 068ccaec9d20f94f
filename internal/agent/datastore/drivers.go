package datastore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/etcd"
	"github.com/replicante-io/playbooks/internal/agent/driver/kafka"
	"github.com/replicante-io/playbooks/internal/agent/driver/mongodb"
	"github.com/replicante-io/playbooks/internal/agent/driver/mysql"
	"github.com/replicante-io/playbooks/internal/agent/driver/opensearch"
	"github.com/replicante-io/playbooks/internal/agent/driver/patroni"
	"github.com/replicante-io/playbooks/internal/agent/driver/postgresql"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis"
	"github.com/replicante-io/playbooks/internal/agent/driver/service"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// kinds lists the drivers.
var kinds = []driver.Kind{
	etcd.Kind,
	kafka.Kind,
	mongodb.Kind,
	mysql.Kind,
	opensearch.Kind,
	patroni.Kind,
	postgresql.Kind,
	redis.Kind,
	service.Kind,
}

func kindNamed(name string) (driver.Kind, error) {
	var names []string
	for _, kind := range kinds {
		names = append(names, kind.Name)
	}
	at := slices.Index(names, name)
	if at < 0 {
		hint := ""
		if meant := spelling.Nearest(name, names); meant != "" {
			hint = "; did you mean " + meant + "?"
		}
		return driver.Kind{}, fmt.Errorf("datastore.driver: must be one of %s, not %q%s", strings.Join(names, ", "), name, hint)
	}
	return kinds[at], nil
}

// CheckDriver returns an error if no driver has this name.
func CheckDriver(name string) error {
	_, err := kindNamed(name)
	return err
}

// Try returns these errors only for the Redis driver.
var (
	ErrNoSentinel   = redis.ErrNoSentinel
	ErrSentinel     = redis.ErrSentinel
	ErrSentinelName = redis.ErrSentinelName
)
