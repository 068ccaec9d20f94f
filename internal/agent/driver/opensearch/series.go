package opensearch

import (
	"archive/zip"
	"cmp"
	"context"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
)

// StartsAs implements driver.Upgrader.
func (o *opensearch) StartsAs(ctx context.Context, f driver.Facts, next release.Release) error {
	p, now := productOf(f.StoreVersion), next.At(f.StoreVersion)
	switch {
	case release.Older(next.Version, now.Version):
		return driver.WontStart(reason.Errorf("%s does not open the data of a later version", p.name))
	case !now.OtherSeries(next):
		return nil
	}
	// A node of Elasticsearch also checks the version of its own data.
	if from := p.gateTo(next.Version); release.Older(now.Version, from) && (len(f.Members) > 1 || p == elasticsearch) {
		advice := "first bring all nodes to " + from + " with builtin.upgrade"
		if major(from) > major(now.Version) {
			advice += "-series"
		}
		return driver.WontStart(reason.Errorf("%s follows only on %s and later", next, from).Advise("%s", advice))
	}
	old, err := o.indexesTooOldFor(ctx, p, major(next.Version))
	if len(old) > 0 {
		why := reason.Errorf("%s cannot open indexes that were created before %s %d: %s", next.SeriesName(), p.name, major(next.Version)-1, machine.Some(old))
		if p.opensReadOnly(major(next.Version)) {
			return driver.WontStart(why.Advise("first reindex or delete those indexes, or make them read-only with PUT INDEX/_block/write"))
		}
		return driver.WontStart(why.Advise("first reindex or delete those indexes"))
	}
	return err
}

// gateTo returns the oldest release from which a version can be reached, or "".
func (p *product) gateTo(version string) string {
	if at := slices.IndexFunc(p.gates, func(g gate) bool { return release.Matches(version, g.to) }); at >= 0 {
		return p.gates[at].from
	}
	return ""
}

func (p *product) opensReadOnly(major int) bool {
	return p.keepsReadOnly > 0 && major >= p.keepsReadOnly
}

// removedBy returns those of the settings with which a major version does not start, sorted.
func (s *nodeSettings) removedBy(major int) (names []string) {
	for since, pattern := range s.product.removed {
		for name := range s.values {
			if since <= major && pattern.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// CheckUpgrade implements driver.Upgrader. It checks the server's file. The installer checks the plugins of a package, and Predict those
// of any other installation.
func (o *opensearch) CheckUpgrade(ctx context.Context, f driver.Facts, next release.Release) error {
	process, err := o.config.Process(ctx, f.PID)
	if err != nil {
		return nil // the plan says that the agent cannot see the server's files
	}
	if s, err := readNodeSettings(ctx, process, f.StoreVersion); err == nil {
		if why := s.rejectedBy(next.Version); why != nil {
			return reason.Errorf("%s would not start, because %w", next.SeriesName(), why)
		}
	}
	return nil
}

// rejectedBy returns why a later major version would not start with these settings, or nil.
func (s *nodeSettings) rejectedBy(next string) *reason.Reason {
	p := s.product
	if removed := s.removedBy(major(next)); len(removed) > 0 {
		return reason.Errorf("it no longer knows %s", machine.Some(removed)).Advise("first remove or replace that in %s", s.file())
	}
	if major(s.version) < p.onByDefault && major(next) >= p.onByDefault && s.values[p.off[0]].Text == "" {
		return reason.Errorf("it has another default for %s", p.off[0]).Advise("first set that to its present value in %s", s.file())
	}
	return nil
}

// indexesTooOldFor returns the indexes that a major version cannot open, including closed and hidden ones.
func (o *opensearch) indexesTooOldFor(ctx context.Context, p *product, major int) (names []string, err error) {
	var answer struct {
		Metadata struct {
			Indices map[string]struct {
				Settings struct {
					Index struct {
						Version  struct{ Created, Compatibility string } // the second is set for an index from an archive
						Store    struct{ Type string }
						ReadOnly string `json:"verified_read_only"`
					}
				}
			}
		}
	}
	err = o.getLocal(ctx, "/_cluster/state/metadata?filter_path="+filter("metadata.indices.*.settings.index.", "version", "store.type", "verified_read_only"), &answer)
	for name, one := range answer.Metadata.Indices {
		index, oldest := one.Settings.Index, major-1
		if p.opensReadOnly(major) && (index.ReadOnly == "true" || index.Store.Type == "snapshot" || index.Version.Compatibility != "") {
			oldest--
		}
		if p.createdBefore(cmp.Or(index.Version.Compatibility, index.Version.Created), oldest) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names, err
}

// createdBefore decodes the ID of a version. The ID of another product counts as older.
func (p *product) createdBefore(id string, major int) bool {
	const perMajor = 1_000_000
	number, err := strconv.Atoi(id)
	return err == nil && (number&p.versionBit != p.versionBit || (number&^p.versionBit)/perMajor < major)
}

// noteProgram finds the version of the next start. If that is another one, the plugins and the settings must fit it.
func (o *opensearch) noteProgram(ctx context.Context, p *driver.Prediction, l *needs.List, s *nodeSettings) {
	dirs := driver.BesideWrapper(l, "lib")
	if s.home != "" {
		dirs = append(dirs, filepath.Join(s.home, "lib"))
	}
	lib := p.NoteJar(l.Process, dirs, regexp.MustCompile(`^`+s.product.id+`-(\d+\.\d+\.\d+)(?:-\w+)?\.jar$`), s.version)
	if p.Program == nil || !p.Program.Changed || p.Program.Version == "" {
		return
	}
	next, plugins := p.Program.Version, filepath.Join(lib, "../plugins")
	p.Files = append(p.Files, filepath.Join(plugins, "*"))
	names, _ := unfitPlugins(l.View, plugins, next) // a directory that cannot be read proves nothing
	for i, descriptor := range names {
		names[i] = filepath.Base(filepath.Dir(descriptor))
	}
	var why *reason.Reason
	switch otherMinor := !release.Matches(next, driver.Release(s.version)); {
	case len(names) > 0:
		why = reason.Errorf("these plugins fit only another version: %s", machine.Some(names)).
			Advise("or else remove and install each of them with %s-plugin", s.product.id)
	case s.product.byDate && otherMinor && o.isBuiltAfter(ctx, p, buildDate(l.View, filepath.Join(lib, s.product.id+"-"+next+".jar"))):
		why = reason.Errorf("%s was released before %s, and cannot open its data", next, s.version).Advise("or else install a version that was released later")
	case s.values != nil && major(next) > major(s.version):
		why = s.rejectedBy(next)
	}
	if why != nil {
		p.Program.WontStart = driver.WontStart(why)
	}
}

// isBuiltAfter reports whether the running server is of a later release day than another build, whose date may be zero.
// If the server does not tell, it says so in p.
func (o *opensearch) isBuiltAfter(ctx context.Context, p *driver.Prediction, other time.Time) bool {
	const sameRelease = 7 * 24 * time.Hour // the versions of one day are built some days apart
	// GET / has the date too, but it needs a module that Elastic's archives for tests lack.
	var own struct{ Build struct{ Date time.Time } }
	if other.IsZero() {
		return false
	}
	if err := o.get(ctx, "/_xpack?categories=build", &own); err != nil {
		p.AddNotChecked("the agent cannot tell whether the installed version was released before the running one, because GET /_xpack has failed")
		return false
	}
	return own.Build.Date.Sub(other) > sameRelease
}

var builtOn = regexp.MustCompile(`(?m)^Build-Date: (\d{4}-\d\d-\d\d)`)

// buildDate returns the zero time if the jar does not tell.
func buildDate(view machine.View, jar string) time.Time {
	date, _ := machine.Read(view, jar, func(file *os.File, info fs.FileInfo) (none time.Time, _ error) {
		archive, err := zip.NewReader(file, info.Size())
		if err != nil {
			return none, err
		}
		manifest, err := archive.Open("META-INF/MANIFEST.MF")
		if err != nil {
			return none, err
		}
		defer manifest.Close()
		text, err := io.ReadAll(io.LimitReader(manifest, 64<<10))
		if found := builtOn.FindSubmatch(text); found != nil {
			return time.Parse(time.DateOnly, string(found[1]))
		}
		return none, err
	})
	return date
}
