package datastore

import (
	"fmt"
	"slices"
	"strings"
	"sync"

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
	"github.com/replicante-io/playbooks/internal/agent/logcause"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// kinds lists the drivers. No other file of this package knows a product.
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
	names := driverNames(func(driver.Kind) bool { return true })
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

// A server with the driver service may be of any product, and a journal mixes the output of several. So the following ask all drivers.

// Logs reads the log of any server.
var Logs = sync.OnceValue(func() *logcause.Reader {
	var dialects []logcause.Dialect
	for _, kind := range kinds {
		dialects = append(dialects, kind.Log)
	}
	return logcause.NewReader(dialects...)
})

// kindWith returns the first driver that passes a test, or the zero value.
func kindWith(test func(driver.Kind) bool) driver.Kind {
	if at := slices.IndexFunc(kinds, test); at >= 0 {
		return kinds[at]
	}
	return driver.Kind{}
}

// unfitPlugins is driver.Kind.UnfitPlugins for any package.
func unfitPlugins(name, version string) (paths []string, err error) {
	for _, kind := range kinds {
		if kind.UnfitPlugins != nil && paths == nil && err == nil {
			paths, err = kind.UnfitPlugins(name, version)
		}
	}
	return paths, err
}

// driverNames returns the names of the drivers that pass a test.
func driverNames(test func(driver.Kind) bool) (names []string) {
	for _, kind := range kinds {
		if test(kind) {
			names = append(names, kind.Name)
		}
	}
	return names
}
