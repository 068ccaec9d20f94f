package opensearch

import (
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// lastOfTwo is the only minor release of OpenSearch 2 whose nodes talk to those of OpenSearch 3.
const lastOfTwo = "2.19"

// StartsAs implements driver.Upgrader.
func (o *opensearch) StartsAs(ctx context.Context, f driver.Facts, next release.Release) error {
	now := next.At(f.StoreVersion)
	switch {
	case release.Older(next.Version, now.Version):
		return driver.WontStart(reason.Text("OpenSearch does not open the data of a later version"))
	case !now.OtherSeries(next):
		return nil
	case now.Series() == "2" && release.Older(now.Version, lastOfTwo) && len(f.Members) > 1:
		return driver.WontStart(reason.Errorf("%s joins only nodes of %s and later", next.SeriesName(), lastOfTwo).
			Advise("first bring all nodes to %s with builtin.upgrade", lastOfTwo))
	}
	major := release.Numbers(next.Version)[0]
	old, err := o.indexesBefore(ctx, major-1)
	if len(old) > 0 {
		return driver.WontStart(reason.Errorf("%s cannot open indexes that were created before OpenSearch %d: %s", next.SeriesName(), major-1, machine.Some(old)).
			Advise("first reindex or delete those indexes"))
	}
	return err
}

// CheckUpgrade implements driver.Upgrader. The installer checks the plugins of a package, and Predict those of any other installation.
func (o *opensearch) CheckUpgrade(context.Context, driver.Facts, release.Release) error { return nil }

// indexesBefore returns the indexes that a version before a major version has created, including closed and hidden ones.
func (o *opensearch) indexesBefore(ctx context.Context, major int) (names []string, err error) {
	var answer struct {
		Metadata struct {
			Indices map[string]struct {
				Settings struct {
					Index struct{ Version struct{ Created string } }
				}
			}
		}
	}
	err = o.get(ctx, "/_cluster/state/metadata?local&filter_path=metadata.indices.*.settings.index.version.created", &answer)
	for name, index := range answer.Metadata.Indices {
		if createdBefore(index.Settings.Index.Version.Created, major) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// createdBefore decodes the ID of a version. OpenSearch sets a bit in its own IDs, which those of Elasticsearch lack.
func createdBefore(id string, major int) bool {
	const ownBit, perMajor = 1 << 27, 1_000_000
	number, err := strconv.Atoi(id)
	return err == nil && (number&ownBit == 0 || (number&^ownBit)/perMajor < major)
}

var serverJar = regexp.MustCompile(`^opensearch-(\d+\.\d+\.\d+)(?:-\w+)?\.jar$`)

// noteProgram finds the version of the next start. If that is another one, the plugins must fit it.
func noteProgram(p *driver.Prediction, l *needs.List, home, running string) {
	dirs := driver.BesideWrapper(l, "lib")
	if home != "" {
		dirs = append(dirs, filepath.Join(home, "lib"))
	}
	plugins := filepath.Join(p.NoteJar(l.Process, dirs, serverJar, running), "../plugins")
	if p.Program == nil || !p.Program.Changed || p.Program.Version == "" {
		return
	}
	names, _ := unfitPlugins(l.View, plugins, p.Program.Version) // a directory that cannot be read proves nothing
	for i, descriptor := range names {
		names[i] = filepath.Base(filepath.Dir(descriptor))
	}
	p.Files = append(p.Files, filepath.Join(plugins, "*"))
	if len(names) > 0 {
		p.Program.WontStart = driver.WontStart(reason.Errorf("these plugins fit only another version: %s", machine.Some(names)).
			Advise("or else remove and install each of them with opensearch-plugin"))
	}
}
