package docs_test

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/tests/generated"
)

const untested = "not tested"

// topology is a row of the table of what works where. Its fields say only what the drivers and the table of products do not declare.
type topology struct {
	name, page, driver string
	product            string // the ID in package release; empty if that package does not know the datastore
	// plain is true for replication without a failover. A driver neither hands such a primary over nor upgrades it to another series.
	plain bool
	// primary is the cell of the hand-over if the driver has none, and the topology is not plain.
	primary string
	// container and withoutRoot replace the cell "not tested".
	container, withoutRoot string
}

const (
	noPrimary = "no primary"
	election  = "no; an election"
	inspected = "`inspect` tested"
	restarted = "restarts tested"
)

var topologies = []topology{
	// The tests are those of tests/robustness/containers, and TestFromNothingToARestartWithoutRootOrSystemd.
	{name: "Redis, replication", page: "redis", driver: "redis", product: "redis", plain: true, container: "tested", withoutRoot: restarted},
	{name: "Redis, Sentinel", page: "sentinel", driver: "redis", product: "redis", container: "tested"},
	{name: "Redis Cluster", page: "redis", driver: "redis", product: "redis", container: inspected},
	{name: "Valkey, replication", page: "redis", driver: "redis", product: "valkey", plain: true},
	{name: "Valkey, Sentinel or Cluster", page: "redis", driver: "redis", product: "valkey"},
	{name: "PostgreSQL, replication", page: "postgresql", driver: "postgresql", product: "postgresql", plain: true, container: restarted},
	{name: "PostgreSQL, repmgr", page: "postgresql", driver: "postgresql", product: "postgresql", primary: "by your action†"},
	{name: "Patroni", page: "patroni", driver: "patroni", product: "patroni", container: restarted},
	{name: "MySQL, replication", page: "mysql", driver: "mysql", product: "mysql", plain: true},
	{name: "MySQL Group Replication", page: "group-replication", driver: "mysql", product: "mysql"},
	{name: "MariaDB, replication", page: "mysql", driver: "mysql", product: "mariadb", plain: true, container: inspected},
	{name: "MariaDB Galera", page: "galera", driver: "mysql", product: "mariadb", primary: noPrimary},
	{name: "MongoDB, replica set", page: "mongodb", driver: "mongodb", product: "mongodb", container: "tested"},
	{name: "MongoDB, router", page: "sharded-mongodb", driver: "service", product: "mongodb", primary: noPrimary},
	{name: "etcd", page: "etcd", driver: "etcd", product: "etcd", container: restarted},
	{name: "Kafka", page: "kafka", driver: "kafka", product: "kafka", primary: election, withoutRoot: "only as Kafka's user; " + untested},
	{name: "OpenSearch", page: "opensearch", driver: "opensearch", product: "opensearch", primary: election},
	{name: "Elasticsearch", page: "elasticsearch", driver: "opensearch", product: "elasticsearch", primary: election},
	{name: "Cassandra", page: "cassandra", driver: "service", primary: noPrimary},
	{name: "RabbitMQ", page: "rabbitmq", driver: "service", primary: noPrimary},
	{name: "ZooKeeper", page: "zookeeper", driver: "service", primary: election},
}

func TestGeneratedTableOfWhatWorksWhere(t *testing.T) {
	rows := [][]string{{"datastore", "driver", "prediction of a restart", "hand-over", "minor upgrade", "major upgrade", "in a container", "agent without root"}}
	for _, row := range topologies {
		source := sourceOfDriver(t, row.driver)
		cells := []string{"[" + row.name + "](../" + datastorePage(row.page) + ")", "`" + row.driver + "`", source.prediction(), row.handOver(source),
			row.minorUpgrade(), row.majorUpgrade(t), orUntested(row.container), orUntested(row.withoutRoot)}
		if slices.Contains(cells, "") {
			t.Errorf("%s: want a text in each cell; got %q", row.name, cells)
		}
		rows = append(rows, cells)
	}
	generated.Part(t, "reference/support.md", "support", generated.Table(rows))
}

func TestEachDriverAndDatastoreHasARowInWhatWorksWhere(t *testing.T) {
	kinds := regexp.MustCompile(`(?m)^\t(\w+)\.Kind,$`).FindAllStringSubmatch(read(t, "../internal/agent/datastore/drivers.go"), -1)
	if len(kinds) == 0 {
		t.Fatal("want the list of drivers in internal/agent/datastore/drivers.go")
	}
	for _, kind := range kinds {
		if !slices.ContainsFunc(topologies, func(row topology) bool { return row.driver == kind[1] }) {
			t.Errorf("want a row for the driver %s", kind[1])
		}
	}
	for _, page := range slices.Concat(driverPages, readingPages) {
		if !slices.ContainsFunc(topologies, func(row topology) bool { return row.page == page }) {
			t.Errorf("want a row for %s", datastorePage(page))
		}
	}
}

// driverSource is the Go code of a driver. The drivers are internal to the agent, so this package cannot import them.
type driverSource string

func sourceOfDriver(t *testing.T, name string) driverSource {
	t.Helper()
	folders := []string{name}
	if name == "postgresql" || name == "patroni" {
		folders = append(folders, "pg")
	}
	var source strings.Builder
	for _, folder := range folders {
		for _, file := range matching(t, filepath.Join("../internal/agent/driver", folder, "*.go")) {
			if !strings.HasSuffix(file, "_test.go") {
				source.WriteString(read(t, file))
			}
		}
	}
	return driverSource(source.String())
}

func (s driverSource) has(pattern string) bool {
	return regexp.MustCompile(pattern).MatchString(string(s))
}

// asserts reports whether the driver declares that it implements an optional interface.
func (s driverSource) asserts(name string) bool { return s.has(`_ +driver\.` + name + ` +=`) }

func (s driverSource) prediction() string {
	switch {
	case !s.asserts("Predictor"):
		return "unit and program"
	case s.has(`\.Compared\b|\bCompared:`): // it sets Prediction.Compared
		return "settings and needs"
	}
	return "needs"
}

func (row topology) handOver(source driverSource) string {
	switch {
	case row.plain && source.asserts("Mover"):
		return "[once set up](../tasks/hand-over.md)†"
	case row.plain:
		return "no†"
	case source.asserts("Switcher") && row.primary == "":
		return "yes"
	}
	return row.primary
}

func (row topology) minorUpgrade() string {
	if row.product == "" {
		return untested
	}
	return "within " + strings.NewReplacer("1", "X", "2", "Y").Replace(release.Release{Product: row.product, Version: "1.2.3"}.Series())
}

// majorUpgrade returns the first and the last series that builtin.upgrade-series knows, or "no".
func (row topology) majorUpgrade(t *testing.T) string {
	t.Helper()
	product := release.Release{Product: row.product}
	if product.NoReturn() == "" || row.plain {
		return "no"
	}
	if row.driver != "service" && !sourceOfDriver(t, row.driver).asserts("Upgrader") {
		t.Errorf("%s: package release knows its series, so want the driver to be an Upgrader", row.name)
	}
	var known []string
	for major := range 100 {
		for minor := range 100 {
			if r := product.At(fmt.Sprintf("%d.%d.0", major, minor)); r.Known() {
				known = append(known, r.Series())
			}
		}
	}
	if len(known) == 0 {
		return ""
	}
	return known[0] + " up to " + known[len(known)-1]
}

func orUntested(cell string) string {
	if cell == "" {
		return untested
	}
	return cell
}
