// Package release knows the products and their release series: how versions compare, which step to another series a maker supports,
// and which replica can follow which primary. The installer, the drivers and the control plane all ask it. It does no I/O.
package release

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Release is a version of a product. The product is empty if it is unknown.
type Release struct {
	Product string // a driver's name, or a flavor such as mariadb
	Version string // as a server or a package gives it, such as 7.0.15 or 5:7.0.15-1~deb12u1
}

// Reported returns the release of a server, given its driver's name and facts.
func Reported(driver string, attributes map[string]any, version string) Release {
	if flavor, _ := attributes["flavor"].(string); flavor != "" && driver != "" { // one driver may serve several products
		return Release{record.CleanText(flavor, record.MaxName), version}
	}
	all := products()
	for i := range all {
		if p := &all[i]; p.Driver == driver && driver != "" && slices.Compare(Numbers(version), []int{p.From}) >= 0 {
			return Release{p.ID, version}
		}
	}
	return Release{driver, version}
}

// Of returns the release that a node's server runs, or has last run.
func Of(n *record.Node) Release {
	version := cmp.Or(n.StoreVersion, n.LastVersion)
	if n.Upkeep == nil {
		return Release{Version: version}
	}
	return Reported(n.Upkeep.Driver, n.Attributes, version)
}

// OfPackage returns the release in a package. Its product is empty unless the package's name tells it.
func OfPackage(name, version string) Release {
	for _, p := range products() {
		if p.Packages != nil && p.Packages.MatchString(name) {
			return Release{p.ID, version}
		}
	}
	return Release{Version: version}
}

var leadingNumbers = regexp.MustCompile(`^(?:\d+:|v)?(\d{1,9}(?:\.\d{1,9})*)`)

// Plain returns the leading numbers of a version without its epoch, such as 7.0.15 for 5:7.0.15-1~deb12u1. It returns "" if there are none.
func Plain(version string) string {
	if match := leadingNumbers.FindStringSubmatch(version); match != nil {
		return match[1]
	}
	return ""
}

// Numbers returns the parts of Plain.
func Numbers(version string) (numbers []int) {
	for part := range strings.FieldsFuncSeq(Plain(version), func(r rune) bool { return r == '.' }) {
		number, _ := strconv.Atoi(part) // the pattern allows nine digits
		numbers = append(numbers, number)
	}
	return numbers
}

// Compare orders two versions by their numbers. A version comes before a longer one that begins with it.
func Compare(a, b string) int { return slices.Compare(Numbers(a), Numbers(b)) }

// Older reports whether one version is older than another. A version without numbers is neither older nor newer. 7.0 is not older than
// 7.0.15, because it may be short for it.
func Older(version, than string) bool {
	return Plain(version) != "" && !Matches(than, version) && Compare(version, than) < 0
}

// Matches reports whether the numbers of a version begin with those of another, which may be abbreviated.
func Matches(full, short string) bool {
	own, wanted := Numbers(full), Numbers(short)
	return len(wanted) > 0 && len(own) >= len(wanted) && slices.Equal(own[:len(wanted)], wanted)
}

// Series returns the release series, such as 7.0 for Redis 7.0.15, 15 for PostgreSQL 15.8, or 2 for OpenSearch 2.19.1. For an unknown
// product, it leaves out the last of up to three numbers. It returns "" if the version has too few numbers to name a series.
func (r Release) Series() string {
	parts := strings.FieldsFunc(Plain(r.Version), func(r rune) bool { return r == '.' })
	length := cmp.Or(r.product().SeriesLength, max(1, min(len(parts), 3)-1))
	if len(parts) < length {
		return ""
	}
	return strings.Join(parts[:length], ".")
}

// OtherSeries reports whether two releases are known to be of different series or products.
func (r Release) OtherSeries(other Release) bool {
	if r == other { // the usual case, which the leader meets for each node whenever it judges a cluster
		return false
	}
	own, others := r.Series(), other.Series()
	return own != "" && others != "" && (own != others || r.Name() != other.Name())
}

// Name returns the product's name for people, such as MongoDB.
func (r Release) Name() string { return cmp.Or(r.product().Name, r.Product) }

// String returns a text such as "Redis 7.0.15".
func (r Release) String() string { return strings.TrimSpace(r.Name() + " " + Plain(r.Version)) }

// SeriesName returns a text such as "Redis 7.0".
func (r Release) SeriesName() string { return strings.TrimSpace(r.Name() + " " + r.Series()) }

// At returns another version of the same product.
func (r Release) At(version string) Release { return Release{r.Product, version} }

// Behind reports whether r is of an earlier series than another release of the same product.
func (r Release) Behind(other Release) bool {
	return r.Name() == other.Name() && r.OtherSeries(other) && Compare(r.Series(), other.Series()) < 0
}

// Mixed reports whether some of the releases are of different series.
func Mixed(all []Release) bool {
	known := slices.IndexFunc(all, func(r Release) bool { return r.Series() != "" })
	return known >= 0 && slices.ContainsFunc(all, all[known].OtherSeries)
}
