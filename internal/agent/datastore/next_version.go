package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// This file finds out which version the next start runs, in case somebody has installed another one. It never runs that program.

// running returns the release that the server has reported.
func (d *Datastore) running(status *serverStatus) release.Release {
	return release.Reported(d.kind.Name, status.Attributes, status.StoreVersion)
}

// checkNextVersion adds to a prediction what another installed version means for the next start.
func (d *Datastore) checkNextVersion(ctx context.Context, status *serverStatus, p *prediction, lists []needs.List, a *machineAnswer) {
	now := d.running(status)
	next, changed := d.nextRelease(ctx, now, p, lists)
	what, restore := "the server's program", "install "+now.String()+" again"
	if image := imageChange(lists); image != nil {
		next, changed = now.At(cmp.Or(versionByFacts(image.Now, image.Next, now.Version), versionByTag(image.Now, image.Next, now.Version))), true
		what, restore = "its image", "let its definition name an image with "+now.SeriesName()+" again"
		if image.When == supervisor.AtCreation {
			d.checkLaterImage(ctx, status, lists[0].Container(), next, a)
			return
		}
	}
	switch {
	case !changed, next.Product == now.Product && release.Compare(next.Version, now.Version) == 0 && next.Version != "":
		return
	case next.Series() == "" || now.Series() == "":
		p.AddNotChecked(what + " has changed, and the agent cannot tell which version the next start runs")
		return
	}
	p.NextProduct, p.NextVersion = next.Product, next.Version
	change := fmt.Sprintf("it runs %s, and its next start would run %s", now, next)
	err := d.startsAs(ctx, status, next)
	if p.Program != nil {
		err = errors.Join(err, p.Program.WontStart)
	}
	if certain, is := errors.AsType[*driver.WontStartError](err); is {
		why := certain.Why.Value()
		a.harms = append(a.harms, record.Harm{Kind: record.HarmOtherVersion, Setting: "version",
			Cause: record.AsSentence(change) + " That start would fail, because " + why.Cause + ".", Advice: record.AsSentence(restore + optional("; ", why.Advice))})
		return
	}
	if err != nil {
		p.AddNotChecked(fmt.Sprintf("the agent cannot tell whether %s would start: %s", next, err))
	}
	if !now.OtherSeries(next) {
		return
	}
	back := next.WayBack()
	if next.Behind(now) {
		back = "that is a downgrade"
	}
	why := reason.New(record.ReasonOtherSeries, "%s%s", change, optional("; ", back)).
		Advise("if that is not intended, %s; otherwise see docs/tasks/upgrade-series.md", restore)
	stops := slices.DeleteFunc(slices.Clone(record.StopActions), func(kind string) bool { return kind == record.ActionUpgradeSeries })
	a.caveats = append(a.caveats, driver.Obstacle(record.ObstacleRisk, why, stops...))
}

func imageChange(lists []needs.List) *supervisor.ImageChange {
	if len(lists) == 0 || lists[0].Container() == nil {
		return nil
	}
	return lists[0].Container().Image
}

// checkLaterImage warns if a new container would have another series. A restart keeps the container, and an upgrade has its own checks.
func (d *Datastore) checkLaterImage(ctx context.Context, status *serverStatus, c *supervisor.Container, next release.Release, a *machineAnswer) {
	now := d.running(status)
	if !now.OtherSeries(next) {
		return
	}
	advice := "if that is not intended, let its definition name an image with " + now.SeriesName()
	why := reason.New(record.ReasonOtherContainer, "it runs %s, but its image %s now has %s", now, c.Image.Next.Name, next)
	if certain, is := errors.AsType[*driver.WontStartError](d.startsAs(ctx, status, next)); is {
		why = reason.New(record.ReasonOtherContainer, "%w; a new container would not start, because %s", why, certain.Why.Value().Cause)
		if c.AtBootToo(supervisor.AtCreation) {
			atBoot := reason.New(record.ReasonNoStartAtBoot, "%s, and %w", c.BootCause, why).Advise("%s", advice)
			a.caveats = append(a.caveats, driver.Obstacle(record.ObstacleUnsupported, atBoot.On("image"), record.ActionReboot))
		}
	}
	why = why.Advise("%s", advice)
	a.caveats = append(a.caveats, driver.Obstacle(record.ObstacleRisk, why.On("image"), record.ActionRestart, record.ActionReboot, record.ActionLeave, record.ActionUpgrade))
}

func optional(separator, text string) string {
	if text == "" {
		return ""
	}
	return separator + text
}

// startsAs is driver.Upgrader.StartsAs for any driver.
func (d *Datastore) startsAs(ctx context.Context, status *serverStatus, next release.Release) error {
	if now := d.running(status); now.OwnsData() && now.OtherSeries(next) {
		return driver.WontStart(reason.Errorf("only %s can open its data directory", now.SeriesName()))
	}
	return d.server.with(func(dr driver.Driver) error {
		if upgrader, knows := dr.(driver.Upgrader); knows {
			return upgrader.StartsAs(ctx, status.Facts, next)
		}
		return nil
	})
}

// nextRelease returns the release of the next start, and whether its program is another than the running one. The release has no version
// if neither the package nor the file tells it.
func (d *Datastore) nextRelease(ctx context.Context, now release.Release, p *prediction, lists []needs.List) (next release.Release, changed bool) {
	if p.Program != nil {
		return now.At(p.Program.Version), p.Program.Changed
	}
	at := slices.IndexFunc(lists, func(l needs.List) bool { return l.Companion == "" && l.Managed == d.kind.Manager })
	if at < 0 {
		return next, false
	}
	process := lists[at].Process
	file := process.NextExecutable()
	if file.Path != "" && p.err == nil { // after an error, the earlier list of files stays
		p.programs = append(p.programs, file.Path)
	}
	if !file.Changed {
		return next, false
	}
	packagesChanged, _ := d.packages.Installer.LastChange()
	return d.installed.get(fmt.Sprint(file.Stamp, packagesChanged, now), func() (release.Release, error) { return d.readRelease(ctx, now, process, file.Path) }), true
}

// readRelease asks the package first. A file that somebody has overwritten still belongs to its package, so the file itself decides if
// the package has the running series.
func (d *Datastore) readRelease(ctx context.Context, now release.Release, process *needs.Process, path string) (next release.Release, err error) {
	if resolved, _ := process.View.Resolve(path); !machine.HasOtherRoot(process.PID) {
		name, version, _ := d.packages.Installer.Owner(ctx, resolved) // the machine may have no package manager
		if packaged := release.OfPackage(name, version); packaged.Name() == now.Name() {
			next = now.At(release.Plain(version))
		}
	}
	if next.OtherSeries(now) || d.kind.ReleaseIn == nil {
		return next, ctx.Err()
	}
	texts, err := process.VersionTexts(path)
	switch inFile := d.kind.ReleaseIn(texts); {
	case inFile.Version == "":
	case inFile.Name() == now.Name():
		next = now.At(inFile.Version)
	default:
		next = inFile
	}
	return next, errors.Join(err, ctx.Err())
}

// releaseCache keeps the release of one program, because reading a large file takes a moment.
type releaseCache struct {
	mu      sync.Mutex // no other lock is taken, and no I/O is done, while mu is held
	key     string
	release release.Release
}

// get calls read unless it has a result for the key. It does not keep the result of a failed read.
func (c *releaseCache) get(key string, read func() (release.Release, error)) release.Release {
	c.mu.Lock()
	known, r := c.key == key, c.release
	c.mu.Unlock()
	if known {
		return r
	}
	r, err := read()
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.key, c.release = key, r
	}
	return r
}
