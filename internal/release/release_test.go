package release

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// parse reads a text such as "redis 7.0".
func parse(text string) Release {
	product, version, _ := strings.Cut(text, " ")
	return Release{product, version}
}

func TestVersionsAreComparedByTheirLeadingNumbers(t *testing.T) {
	for _, c := range []struct {
		version, than string
		older         bool
	}{
		{"7.0.9", "7.0.15", true}, {"7.0.15", "7.0.9", false}, {"6.2.14", "7.0.1", true}, {"9.6", "16.4", true}, {"v3.5.9", "3.5.12", true},
		{"7.0.15", "7.0.15", false}, {"7.0", "7.0.15", false}, {"7.0.15", "7.0", false}, {"7.1", "7.10.1", true},
		{"16.4 (Debian)", "16.4", false}, {"10.11.6-MariaDB", "10.11.6-log", false},
		{"", "7.0", false}, {"7.0", "", false}, {"unstable", "7.0", false}, {"7.0", "unstable", false},
	} {
		if got := Older(c.version, c.than); got != c.older {
			t.Errorf("want %q older than %q to be %v; got %v", c.version, c.than, c.older, got)
		}
	}
}

func TestEachProductHasItsOwnIdeaOfASeries(t *testing.T) {
	for text, want := range map[string]string{
		"redis 7.0.15": "7.0", "redis 5:7.0.15-1": "7.0", "redis 8.0": "8.0", "redis 8": "", "opensearch 2.18.0": "2", "opensearch 3": "3",
		"postgresql 15.8 (Debian)": "15", "patroni 16.4": "16", "mariadb 10.11.6-MariaDB": "10.11", "service 1.2.3.4": "1.2", " 248": "248", "redis ": "",
	} {
		if got := parse(text).Series(); got != want {
			t.Errorf("want the series %q for %q; got %q", want, text, got)
		}
	}
}

func TestValkeyIsNotRedis(t *testing.T) {
	n := record.Node{Upkeep: &record.Upkeep{Driver: "redis"}, Attributes: record.Document{"flavor": "valkey"}, LastVersion: "8.1.0"}
	if got := Of(&n); got != parse("valkey 8.1.0") {
		t.Errorf("want Valkey 8.1.0; got %v", got)
	}
}

func TestOnlyAPackageWithTheProductsOwnVersionNamesIt(t *testing.T) {
	for name, want := range map[string]string{
		"redis-tools": "redis", "valkey": "valkey", "mongodb-org-server": "mongodb", "postgresql-15": "postgresql", "postgresql16-server": "postgresql", "MariaDB-server": "mariadb",
		"postgresql-common": "", "mongodb-mongosh": "", "confluent-kafka": "", "redis-stack-server": "", "opensearch-dashboards": "",
	} {
		if got := OfPackage(name, "1").Product; got != want {
			t.Errorf("want the product %q for %s; got %q", want, name, got)
		}
	}
}

func TestAStepIsRefusedUnlessItsMakerSupportsIt(t *testing.T) {
	for _, c := range [][4]string{
		{"mongodb 7.0.9", "7.0", "8.0", ""}, {"mongodb 8.0.4", "7.0", "8.0.4", ""}, {"mongodb 8.0.4", "8.0", "8.3", ""}, {"kafka 3.8.1", "3.8", "4.3", ""},
		{"opensearch 2.19.1", "2.19", "3", ""}, {"redis 7.0.15", "7.0", "8.8", ""}, {"valkey 8.1.0", "8.1", "9.0", ""},
		{"mongodb 6.0.9", "6.0", "8.0", "upgrade to 7.0 first"}, {"mongodb 6.0.9", "7.0", "8.0", "neither 7.0 nor 8.0"}, {"mongodb 8.0.4", "8.0", "7.0", "downgrade"},
		{"mongodb 8.3.0", "8.3", "99.0", "node hold"}, {"redis 7.0.15", "7.0", "8", "8.0, 8.2"}, {"redis 7.0.15", "7.0", "7.0.16", "builtin.upgrade"},
		{"redis ", "7.0", "8.0", "does not tell"}, {"postgresql 15.8", "15", "16", "postgresql.org"}, {"etcd 3.5.9", "3.5", "3.6", "etcd.io"},
		{"mariadb 10.11.6", "10.11", "11.4", "mariadb.com"}, {"service 1.0", "1.0", "2.0", "node hold"}, {"redis 7.0.15", "", "", "must each name"},
	} {
		got := parse(c[0]).CheckStep(c[1], c[2])
		if (got == nil) != (c[3] == "") || got != nil && !strings.Contains(got.String(), c[3]) {
			t.Errorf("%q: got %v", c, got)
		}
	}
}

func TestAReplicaIsTooOldOnlyForADumpThatItMayNotLoad(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"redis 7.0.15", "redis 7.4.1"}: true, {"redis 7.4.1", "redis 7.0.15"}: false, {"redis 7.0.1", "redis 7.0.15"}: false, {"redis ", "redis 7.4.1"}: false,
		{"valkey 8.1.0", "redis 7.2.4"}: false, {"valkey 9.0.0", "redis 7.4.0"}: true, {"redis 7.2.4", "valkey 8.1.0"}: false, {"redis 7.0.1", "valkey 8.1.0"}: true,
		{"redis 8.8.0", "valkey 9.0.0"}: true, {"mongodb 6.0.1", "mongodb 7.0.1"}: false,
		{"valkey 7.2.5", "valkey 8.1.0"}: false, {"valkey 8.1.0", "valkey 9.0.0"}: true,
	} {
		if got := parse(pair[0]).TooOldFor(parse(pair[1])); got != want {
			t.Errorf("%q: want %v; got %v", pair, want, got)
		}
	}
}

func TestAHandOverStrandsAReplicaOnlyIfAWrongSuccessorCanBeChosen(t *testing.T) {
	replica := func(version string, priority int64) Replica {
		return Replica{version, Release{"redis", version}, priority}
	}
	for name, c := range map[string]struct {
		primary  string
		replicas []Replica
		strands  [3]bool // by Chooser
	}{
		"equal priorities":         {"7.0", []Replica{replica("7.4", 100), replica("7.0", 100)}, [3]bool{false, true, true}},
		"the old one is preferred": {"7.0", []Replica{replica("7.4", 100), replica("7.0", 50)}, [3]bool{false, false, true}},
		"the new one is barred":    {"7.0", []Replica{replica("7.4", 0), replica("7.0", 100)}, [3]bool{}},
		"the old one is barred":    {"7.0", []Replica{replica("7.4", 100), replica("7.0", 0)}, [3]bool{true, true, true}},
		"only the primary is old":  {"7.0", []Replica{replica("7.4", 100), replica("7.4", 100)}, [3]bool{}},
		"nothing gets worse":       {"7.4", []Replica{replica("7.4", 100), replica("7.0", 100)}, [3]bool{}},
		"three series":             {"7.0", []Replica{replica("8.0", 100), replica("7.4", 100)}, [3]bool{false, true, true}},
	} {
		for by, want := range c.strands {
			if got := MayStrand(Release{"redis", c.primary}, c.replicas, Chooser(by)); (got != nil) != want {
				t.Errorf("%s, chooser %d: want a stranded replica to be %v; got %+v", name, by, want, got)
			}
		}
	}
}
