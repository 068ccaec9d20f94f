package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

// This file upgrades a server in a container, to the image that its definition names. The actions are those of packages.go.

// chosenImage is the key of the image's digest among the versions that one node chooses for all.
const chosenImage = "image"

// imageUpgrade records the image that a run has pulled and checked.
type imageUpgrade struct {
	RunID string           `json:"run_id"`
	From  supervisor.Image `json:"from"`
	To    supervisor.Image `json:"to"`
	// Old and New are the server's versions. Old is empty if the server did not answer.
	Old string `json:"old,omitempty"`
	New string `json:"new"`
	// Companion is the image of the node's companion, if that moves too.
	Companion *supervisor.Image `json:"companion,omitempty"`
}

func (u *imageUpgrade) changes() []string {
	if u.From.ID == u.To.ID {
		return []string{}
	}
	return listed([]installer.Change{{Package: u.To.Name, From: u.Old, To: u.New}})
}

// prepareImage pulls the image while the node stays in service. Its payload is that of prepareUpgrade.
func (a *attempt) prepareImage(ctx context.Context) error {
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	u, err := a.pullImage(ctx, &status)
	if err != nil {
		return err
	}
	return a.call.SetPayload(map[string]any{"needed": u.From.ID != u.To.ID || u.Companion != nil, "changes": u.changes(),
		"versions": map[string]string{chosenImage: cmp.Or(u.To.Digest, u.To.ID)}})
}

// pullImage pulls and checks the image that the definition names, and records it for the run.
func (a *attempt) pullImage(ctx context.Context, status *serverStatus) (*imageUpgrade, error) {
	todo, err := a.pending.read()
	if err != nil {
		return nil, err
	}
	last, own := cmp.Or(todo.Image, &imageUpgrade{}), a.host.Container
	now, name, err := own.Images(ctx, last.To.Name)
	if err != nil {
		return nil, err
	}
	a.call.Say("pulling %s", name)
	next, err := own.Pull(ctx, name)
	if err != nil {
		return nil, err
	}
	if chosen := a.args.Versions[chosenImage]; chosen != "" && chosen != next.Digest && chosen != next.ID {
		return nil, reason.Errorf("its definition names %s, which is another image than the one that the run has chosen on its first node", name).
			Advise("name the same image on all nodes, and start a new run")
	}
	// The server may be down after the last upgrade, and a unit then removes its container.
	running, known := a.upgradable(status), now
	if now.ID == "" {
		known = last.To
	}
	if running.Version == "" {
		running.Version = map[string]string{last.From.ID: last.Old, last.To.ID: last.New}[known.ID]
	}
	u := &imageUpgrade{RunID: a.call.RunID(), From: now, To: next, Old: release.Plain(running.Version), New: release.Plain(running.Version)}
	if now.ID != next.ID {
		u.New = a.versionInImage(ctx, status.PID, running.Version, known, next)
	}
	if err := a.checkImageVersion(running, u); err != nil {
		return nil, err
	}
	u.Companion = a.pullCompanion(ctx, running, u)
	return u, a.pending.change(func(p *pendingWork) { p.Image = u })
}

// checkImageVersion refuses an image whose version is unknown, is not the requested one, or is not a step that this action may take.
func (a *attempt) checkImageVersion(running release.Release, u *imageUpgrade) error {
	asked := a.args.Version
	if u.From.ID != u.To.ID && running.At(u.New).Series() == "" {
		if running.At(asked).Series() == "" {
			return reason.Errorf("the agent cannot tell which version %s has", u.To.Name).Advise("give that version to the run, as in -p version=7.2.11")
		}
		u.New = asked // the check after the start shows whether that is true
	}
	next := running.At(u.New)
	switch {
	case next.Lacks(asked):
		return reason.Errorf("the run has asked for version %s, but its definition names %s, which has %s", asked, u.To.Name, next).
			Advise("edit the image's tag there; the agent edits no definition")
	case a.kind == record.ActionPrepareSeries || a.kind == record.ActionUpgradeSeries:
	case running.CheckMinor(u.New) != nil:
		why := running.CheckMinor(u.New)
		return reason.Errorf("its definition names %s; %s", u.To.Name, why.Cause).Advise("%s", why.Advice)
	case release.Older(u.New, u.Old) && !release.Matches(asked, u.New):
		return reason.Errorf("it runs %s, and %s has the older %s", running, u.To.Name, next).Advise("to go back on purpose, give -p version=%s", u.New)
	}
	return nil
}

// pullCompanion returns the next image of the node's companion, or nil if it has that image or is left.
func (a *attempt) pullCompanion(ctx context.Context, running release.Release, u *imageUpgrade) *supervisor.Image {
	companion := a.host.Companion
	if companion == nil {
		if a.file.Companion() != nil && u.From.ID != u.To.ID {
			a.leaveCompanion(fmt.Errorf("datastore.%s.container is not set", a.Datastore.kind.Companion.Section))
		}
		return nil
	}
	var next supervisor.Image
	now, name, err := companion.Images(ctx, u.To.Name)
	if err == nil {
		next, err = companion.Pull(ctx, name)
	}
	switch {
	case err != nil:
		a.leaveCompanion(err)
	case next.ID == now.ID && u.From.ID != u.To.ID && next.ID != u.To.ID:
		a.leaveCompanion(reason.Errorf("its definition still names %s", name))
	case next.ID == now.ID:
	case next.ID != u.To.ID && running.At(versionByFacts(u.To, next, u.New)).Series() != running.At(u.New).Series():
		a.leaveCompanion(reason.Errorf("its definition names %s, which is not known to have %s", name, running.At(u.New).SeriesName()))
	default:
		return &next
	}
	return nil
}

func (a *attempt) leaveCompanion(why error) {
	a.call.WarnOf(reason.Errorf("its %s is left on its image, because %w", a.Datastore.kind.Companion.Name, why))
}

// upgradeImage creates the container anew from the image that the run has pulled.
func (a *attempt) upgradeImage(ctx context.Context) error {
	status, _ := a.server.check(ctx) // if the check fails, the status is UNKNOWN
	todo, err := a.pending.read()
	if err != nil {
		return err
	}
	u, own := cmp.Or(todo.Image, &imageUpgrade{}), a.host.Container
	now, name, err := own.Images(ctx, u.To.Name)
	if err == nil && (u.RunID != a.call.RunID() || name != u.To.Name) {
		u, err = a.pullImage(ctx, &status)
	}
	if err != nil {
		return err
	}
	leftDown := a.ordered(todo.Stop) && !status.answers()
	if now.ID != u.To.ID { // a restart by an earlier attempt does not count
		err = a.forgetStop()
	}
	if err == nil && (now.ID != u.To.ID || a.continues(todo.Stop) || leftDown) {
		err = a.replaceContainer(ctx, now, u)
	}
	if err != nil {
		return err
	}
	if u.Companion != nil {
		if err := a.replaceCompanion(ctx, *u.Companion); err != nil {
			return err
		}
	}
	return a.call.SetPayload(map[string]any{"changes": u.changes()})
}

func (a *attempt) replaceContainer(ctx context.Context, now supervisor.Image, u *imageUpgrade) error {
	own := a.host.Container
	a.image = u
	if err := own.Reload(ctx); err != nil {
		return err
	}
	var back *reason.Reason
	after, err := a.stopAndStart(ctx, func(ctx context.Context, before *serverStatus) error {
		return a.restartBy(ctx, func(ctx context.Context) error {
			if !before.answers() { // an image that does not work must not take the place of the one that is kept
				now.Name = ""
			}
			kept, err := a.replace(ctx, own, before.PID, now, u.To)
			if kept != "" {
				back = wayBack(a.upgradable(before).At(u.Old), u.New, kept)
				a.call.WarnOf(back)
			}
			return err
		})
	})
	if down, is := errors.AsType[*agent.CodedError](err); is && down.Code == record.CodeServerDown && down.Instead == "" && back != nil {
		down.Instead = record.AsSentence(back.Value().Parts().Cause) + " " + record.AsSentence(back.Value().Parts().Advice)
	}
	if err != nil {
		return err
	}
	if now, _, err := own.Images(ctx, u.To.Name); err == nil && now.ID != u.To.ID {
		return fmt.Errorf("%s has started with another image than the one that the run has pulled for %s", own, u.To.Name)
	}
	a.args.Version = cmp.Or(a.args.Version, u.New)
	return a.checkVersion(installer.Plan{}, &after, &after)
}

// wayBack says what a new image changes, and how to undo that.
func wayBack(old release.Release, version, kept string) *reason.Reason {
	advice := "to go back, name that image in the definition, and run builtin.upgrade with -p version=" + cmp.Or(old.Version, "VERSION")
	if old.OtherSeries(old.At(version)) {
		advice = old.At(version).WayBack()
	}
	return reason.Errorf("it moves from %s to %s, and the old image is kept as %s", old, version, kept).Advise("%s", advice)
}

// replace stops a container, and creates it anew. After a failure, the status checks start whatever container is there.
func (a *attempt) replace(ctx context.Context, by supervisor.Imager, pid int, now, next supervisor.Image) (kept string, err error) {
	if err := a.stopRecorded(ctx, by, pid, false); err != nil {
		return "", err
	}
	if kept, err = by.Replace(ctx, supervisor.Order{Action: a.call, PID: pid}, now, next); err != nil {
		return kept, err
	}
	return kept, a.forgetStopped(by.Ref())
}

// replaceCompanion moves the node's companion, unless that could do harm.
func (a *attempt) replaceCompanion(ctx context.Context, next supervisor.Image) error {
	companion := a.host.Companion
	now, name, err := companion.Images(ctx, next.Name)
	if err == nil && now.ID == next.ID {
		return nil
	}
	if err == nil && name != next.Name {
		err = errors.New("its definition has changed during the run")
	}
	if err == nil {
		err = companion.Reload(ctx)
	}
	if err == nil && now.ID != "" { // an earlier attempt may have removed the container
		defer a.progress.say("checking whether its " + a.Datastore.kind.Companion.Name + " can be spared")()
		err = a.server.with(func(d driver.Driver) error {
			sparer, knows := d.(driver.CompanionSparer)
			if !knows {
				return errors.ErrUnsupported
			}
			return sparer.SpareCompanion(ctx, settleTimeout)
		})
	}
	if err != nil {
		a.leaveCompanion(err)
		return ctx.Err()
	}
	if _, err := a.replace(ctx, companion, 0, now, next); err != nil {
		return fmt.Errorf("the server is upgraded, but its %s is not: %w", a.Datastore.kind.Companion.Name, err)
	}
	return nil
}
