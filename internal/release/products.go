package release

import (
	"bytes"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"sync"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal"
)

// product is an entry of a driver's products.yaml.
type product struct {
	// ID is the driver's name, or the attribute "flavor" if the driver serves several products.
	ID   string `yaml:"id"`
	Name string `yaml:"name"`
	// Driver and From are set if the version tells the product: that driver's servers are of this product from that major version on.
	Driver string `yaml:"driver"`
	From   int    `yaml:"from"`
	// Packages matches the names of the packages that have the product's own version.
	Packages *regexp.Regexp `yaml:"packages"`
	// SeriesLength is how many numbers of a version name its series.
	SeriesLength int `yaml:"series_length"`
	// Back is a clause that says whether a server that has started in a later series can go back.
	Back string `yaml:"back"`
	// OwnData is true if no other series can open the server's data.
	OwnData bool `yaml:"own_data"`
	// Guide is the maker's page on upgrades to another series.
	Guide string `yaml:"guide"`
	// Oldest is the lowest major version that can be the server's. A lower one is that of its manager.
	Oldest int `yaml:"oldest"`
	// Dumps is set if a replica loads its primary's dump. See TooOldFor.
	Dumps *dumps `yaml:"dumps"`

	// The remaining fields are set only if builtin.upgrade-series supports the product.

	// Series lists the known series, the oldest first.
	Series []string `yaml:"series"`
	// Steps lists the later series that each series can go to. If it is nil, a series can go to any later one.
	Steps map[string][]string `yaml:"steps"`
	// NoReturn names the point of no return.
	NoReturn string `yaml:"no_return"`
}

// products reads the embedded files. It panics on a mistake in one, which any test of this package shows.
var products = sync.OnceValue(func() (all []product) {
	files, _ := fs.Glob(internal.Products, "agent/driver/*/products.yaml") // the pattern is valid
	for _, file := range files {
		text, _ := internal.Products.ReadFile(file) // it has just been listed
		decoder := yaml.NewDecoder(bytes.NewReader(text))
		decoder.KnownFields(true)
		var own []product
		if err := decoder.Decode(&own); err != nil {
			panic(fmt.Errorf("read %s: %w", file, err))
		}
		all = append(all, own...)
	}
	return all
})

// product returns the zero value for a product that no driver knows.
func (r Release) product() *product {
	all := products()
	for i := range all {
		if all[i].ID == r.Product {
			return &all[i]
		}
	}
	return &product{}
}

// WayBack returns a clause that says whether a server can go back once it has started as this release. It is empty if that is unknown.
func (r Release) WayBack() string { return r.product().Back }

// OwnsData reports whether only the same series can open a server's data.
func (r Release) OwnsData() bool { return r.product().OwnData }

// NoReturn names the point of no return of an upgrade to another series. It is empty if CheckStep refuses the product.
func (r Release) NoReturn() string { return r.product().NoReturn }

// Known reports whether its driver lists the release's series.
func (r Release) Known() bool { return slices.Contains(r.product().Series, r.Series()) }

// StepsTo reports whether the maker supports a rolling upgrade from r's series to that of a later release.
func (r Release) StepsTo(later Release) bool {
	steps := r.product().Steps
	return r.Known() && later.Known() && r.Behind(later) && (steps == nil || slices.Contains(steps[r.Series()], later.Series()))
}

// OfMongoDB returns a release of MongoDB, which is also the control plane's own store.
func OfMongoDB(version string) Release { return Release{"mongodb", version} }

// CannotOpen reports whether a release of MongoDB is known to refuse data with a feature compatibility version.
func (r Release) CannotOpen(fcv string) bool {
	has := r.At(fcv)
	return r.Behind(has) || has.Known() && r.Known() && has.OtherSeries(r) && !has.StepsTo(r)
}
