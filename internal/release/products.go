package release

import (
	"regexp"
	"slices"
)

// The products that code refers to.
const (
	Redis      = "redis"
	Valkey     = "valkey"
	MongoDB    = "mongodb"
	Kafka      = "kafka"
	OpenSearch = "opensearch"
	PostgreSQL = "postgresql"
	MariaDB    = "mariadb"
)

// product is a row of the table of products.
type product struct {
	id, name string
	// packages matches the names of the packages that have the product's own version.
	packages *regexp.Regexp
	// seriesLength is how many numbers of a version name its series.
	seriesLength int
	// back is a clause that says whether a server that has started in a later series can go back.
	back string
	// ownData is true if no other series can open the server's data.
	ownData bool
	// guide is the maker's page on upgrades to another series.
	guide string

	// The remaining fields are set only if builtin.upgrade-series supports the product.

	// series lists the known series, the oldest first.
	series []string
	// steps lists the later series that each series can go to. If it is nil, a series can go to any later one.
	steps map[string][]string
	// noReturn names the point of no return.
	noReturn string
}

const (
	newerDump     = "an earlier series may be unable to load what the server then saves or sends to a replica"
	redisNoReturn = "the first new primary; until then, a replica can go back if you remove its data files"
	onlyByBackup  = "the only way back is a backup"
	postgresGuide = "https://www.postgresql.org/docs/current/upgrading.html"
)

var products = []product{
	{id: Redis, name: "Redis", packages: regexp.MustCompile(`^redis\d*(-server|-tools|-sentinel)?$`), seriesLength: 2,
		back: "there is no way back with its data, because " + newerDump, guide: "https://redis.io/docs/latest/operate/oss_and_stack/install/upgrade/",
		series: []string{"6.2", "7.0", "7.2", "7.4", "8.0", "8.2", "8.4", "8.6", "8.8"}, noReturn: redisNoReturn},
	{id: Valkey, name: "Valkey", packages: regexp.MustCompile(`^valkey(-server|-tools|-sentinel)?$`), seriesLength: 2,
		back: "there is no way back with its data, because " + newerDump, guide: "https://valkey.io/topics/admin/",
		series: []string{"7.2", "8.0", "8.1", "9.0", "9.1"}, noReturn: redisNoReturn},
	{id: MongoDB, name: "MongoDB", packages: regexp.MustCompile(`^(mongodb(-org|-enterprise)?|percona-server-mongodb)(-server|-mongos)?$`), seriesLength: 2,
		back: "MongoDB's Community edition supports no way back after that start", guide: "https://www.mongodb.com/docs/manual/release-notes/",
		series:   []string{"5.0", "6.0", "7.0", "8.0", "8.2", "8.3", "9.0"},
		steps:    map[string][]string{"5.0": {"6.0"}, "6.0": {"7.0"}, "7.0": {"8.0"}, "8.0": {"8.2", "8.3", "9.0"}, "8.2": {"8.3"}, "8.3": {"9.0"}},
		noReturn: "the first node's start; MongoDB's Community edition supports no way back from it"},
	{id: Kafka, name: "Kafka", packages: regexp.MustCompile(`^(apache-)?kafka$`), seriesLength: 2,
		back: "it can go back until somebody raises metadata.version", guide: "https://kafka.apache.org/documentation/#upgrade",
		series:   []string{"3.3", "3.4", "3.5", "3.6", "3.7", "3.8", "3.9", "4.0", "4.1", "4.2", "4.3"},
		noReturn: "the raising of metadata.version, which you do after the run; until then, each node can go back"},
	// OpenSearch's minor releases are its ordinary updates.
	{id: OpenSearch, name: "OpenSearch", packages: regexp.MustCompile(`^opensearch$`), seriesLength: 1,
		back: "there is no way back after that start", guide: "https://docs.opensearch.org/latest/migrate-or-upgrade/",
		series: []string{"2", "3"}, noReturn: "the first node's start; OpenSearch cannot go back from it"},

	{id: PostgreSQL, name: "PostgreSQL", packages: regexp.MustCompile(`^postgresql(-?\d+)?(-server)?$`), seriesLength: 1, ownData: true, guide: postgresGuide},
	{id: "patroni", name: "PostgreSQL", seriesLength: 1, ownData: true, guide: postgresGuide}, // that driver reports PostgreSQL's version
	{id: "mysql", name: "MySQL", packages: regexp.MustCompile(`^(mysql(-community)?|percona-server)-server(-core)?(-[\d.]+)?$`), seriesLength: 2,
		back: onlyByBackup, guide: "https://dev.mysql.com/doc/refman/8.4/en/upgrade-paths.html"},
	{id: MariaDB, name: "MariaDB", packages: regexp.MustCompile(`^(?i:mariadb)-server(-core)?(-[\d.]+)?$`), seriesLength: 2,
		back: onlyByBackup, guide: "https://mariadb.com/kb/en/upgrading-between-major-mariadb-versions/"},
	{id: "etcd", name: "etcd", packages: regexp.MustCompile(`^etcd(-server)?$`), seriesLength: 2,
		back: "it can go back until all members run the later series", guide: "https://etcd.io/docs/latest/upgrades/"},
}

// product returns the zero value for a product that is not in the table.
func (r Release) product() *product {
	if at := slices.IndexFunc(products, func(p product) bool { return p.id == r.Product }); at >= 0 {
		return &products[at]
	}
	return &product{}
}

// WayBack returns a clause that says whether a server can go back once it has started as this release. It is empty if that is unknown.
func (r Release) WayBack() string { return r.product().back }

// OwnsData reports whether only the same series can open a server's data.
func (r Release) OwnsData() bool { return r.product().ownData }

// NoReturn names the point of no return of an upgrade to another series. It is empty if CheckStep refuses the product.
func (r Release) NoReturn() string { return r.product().noReturn }

// Known reports whether the table has the release's series.
func (r Release) Known() bool { return slices.Contains(r.product().series, r.Series()) }

// StepsTo reports whether the maker supports a rolling upgrade from r's series to that of a later release.
func (r Release) StepsTo(later Release) bool {
	steps := r.product().steps
	return r.Known() && later.Known() && r.Behind(later) && (steps == nil || slices.Contains(steps[r.Series()], later.Series()))
}

// OfMongoDB returns a release of MongoDB.
func OfMongoDB(version string) Release { return Release{MongoDB, version} }

// CannotOpen reports whether a release of MongoDB is known to refuse data with a feature compatibility version.
func (r Release) CannotOpen(fcv string) bool {
	has := r.At(fcv)
	return r.Behind(has) || has.Known() && r.Known() && has.OtherSeries(r) && !has.StepsTo(r)
}
