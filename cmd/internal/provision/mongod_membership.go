package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/internal/retry"
)

const (
	// electionWait is how long two members may take to elect a primary.
	electionWait = 30 * time.Second
	// syncWait bounds the wait for a new member's copy of the data. The copy continues without apply.
	syncWait = time.Hour

	restoreAdvice = "If two machines are lost for good, restore the store: see \"Two machines are lost\" in docs/operations/backup.md"
)

// ask asks the members. If they could elect a primary, it waits for that.
func (d *mongod) ask(ctx context.Context) {
	for end := time.Now().Add(electionWait); ; {
		d.members = d.set.AskAll(ctx)
		d.founds = d.founds || d.othersWait()
		answering := d.members.Where(replicaset.Member.TakesPart)
		if d.primary() != "" || len(answering) < 2 || !answering.Initiated() || time.Now().After(end) || !retry.Sleep(ctx, 300*time.Millisecond) {
			return
		}
	}
}

func (d *mongod) primary() string { return d.members.Primary() }

// onPrimary repeats a call of the primary until it succeeds. It fails once an election has taken too long.
func (d *mongod) onPrimary(ctx context.Context, call func(primary string) error) error {
	var missing error
	err := await(ctx, func() error {
		d.ask(ctx)
		if d.primary() != "" {
			return call(d.primary())
		}
		missing = fmt.Errorf("MongoDB has no primary\n  %s\n  Start it on both other machines, and repeat this command. A new member does not vote yet", d.members)
		return nil
	})
	return cmp.Or(err, missing)
}

func (d *mongod) others() replicaset.Members {
	return d.members.Where(func(m replicaset.Member) bool { return m.Address != d.address() })
}

// othersWait reports whether both other members answer, and wait for the set to be initiated.
func (d *mongod) othersWait() bool { return len(d.others().Where(replicaset.Member.Empty)) == 2 }

// plan asks the other members how this one can take part. It changes nothing.
func (d *mongod) plan(ctx context.Context) error {
	d.change = change{}
	d.ask(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	switch d.howToStart() {
	case startJoins:
		d.stale = d.stale || d.hasData() && d.waits()
		return d.planChange(ctx)
	case startContinues:
		return nil
	case startRefused:
		return fmt.Errorf("this machine has no data of MongoDB in %s, and the other machines have no primary\n  %s\n"+
			"  If both other machines can come back, wait until they run, and repeat this command with --replace.\n  %s", d.dataDir(), d.others(), restoreAdvice)
	}
	return d.checkOneSeries(d.others())
}

// checkOneSeries refuses to begin a set with members of several series, because the older ones could not open its data.
func (d *mongod) checkOneSeries(members replicaset.Members) error {
	if other := members.OtherSeries(d.version); len(other) > 0 {
		return fmt.Errorf("this machine has mongod %s, but %s runs %s\n  Install the same series on all three machines. "+
			"On a machine whose series changes, stop %s, move its folder %s away, and apply the file again", d.version, other[0].Address, other[0].Version, mongodUnit, filepath.Base(d.dataDir()))
	}
	return nil
}

func (d *mongod) planChange(ctx context.Context) error {
	found, err := d.set.List(ctx, d.primary())
	if err != nil {
		return fmt.Errorf("list the members of MongoDB: %w", err)
	}
	var members []listed
	for _, m := range found {
		members = append(members, listed{peerURL: m.Address, started: m.Votes > 0})
	}
	if d.change, err = changeFor("MongoDB", members, d.set.Addresses, d.address(), d.hasData()); err != nil || d.hasData() {
		return err
	}
	fcv, _, err := d.set.FCV(ctx, d.primary())
	if err != nil {
		return fmt.Errorf("read the feature compatibility version of MongoDB: %w", err)
	}
	if release.OfMongoDB(d.version).CannotOpen(fcv) {
		return fmt.Errorf("this machine has mongod %s, which cannot open a store with the feature compatibility version %s\n  Install MongoDB %[2]s here", d.version, fcv)
	}
	if d.change.remove == nil {
		return nil
	}
	lost := d.change.remove.peerURL
	switch {
	case !d.replace:
		return fmt.Errorf("MongoDB already has three members, and this machine does not have the data of %s\n"+
			"  If that machine or its data is lost for good, repeat this command with --replace", lost)
	case d.set.Ask(ctx, lost).TakesPart():
		return fmt.Errorf("the member of MongoDB at %s still works\n  To replace that machine, first run there: systemctl disable --now replicore %s %s", lost, etcdUnit, mongodUnit)
	case len(d.others().Where(replicaset.Member.Serves)) < 2:
		return fmt.Errorf("MongoDB has to run on both other machines while you replace the third\n  %s", d.others())
	}
	return nil
}

// join carries out the planned change. After a call whose result is unknown, it asks the set again what is left to do.
func (d *mongod) join(ctx context.Context, e effects) error {
	if !d.change.add {
		return nil
	}
	return e.do(d.change.describe("MongoDB", d.address()), func() error {
		return await(ctx, func() error {
			if err := d.plan(ctx); err != nil || !d.change.add {
				return err
			}
			if lost := d.change.remove; lost != nil {
				if err := d.set.Remove(ctx, d.primary(), lost.peerURL); err != nil {
					return fmt.Errorf("remove the lost member from MongoDB: %w", err)
				}
				fmt.Fprintf(e.out, "removed the lost member %s from MongoDB\n", lost.peerURL)
			}
			if err := d.set.Add(ctx, d.primary(), d.address()); err != nil {
				return fmt.Errorf("add this machine to MongoDB: %w", err)
			}
			return nil
		})
	})
}

// loadCertificates makes the waiting members read their certificates again. It fails if one of them was still waiting.
func (d *mongod) loadCertificates(ctx context.Context) error {
	waiting := d.set.AskAll(ctx).Where(func(m replicaset.Member) bool { return m.Waiting })
	if len(waiting) == 0 {
		return nil
	}
	var failed error
	for _, m := range waiting {
		failed = cmp.Or(failed, d.set.ReloadCertificate(ctx, m.Address))
	}
	return fmt.Errorf("a machine has not heard from both others%s\n  %s\n  Check that it reaches them on port %d, and repeat this command there",
		because(failed), waiting, d.machines.MongoDB.Port)
}

// form initiates the set if all three members are empty. Afterwards the set has a primary, unless it waits for a member.
func (d *mongod) form(ctx context.Context, e effects, etcd *member) error {
	d.ask(ctx)
	if d.howToStart() == startFounds {
		if err := admit(e, etcd, d); err != nil {
			return err
		}
	}
	if !d.members.Initiated() && d.othersWait() && (e.dry && e.service || len(d.members.Where(replicaset.Member.Empty)) == 3) {
		if err := d.checkOneSeries(d.members); err != nil {
			return err
		}
		d.initiates = true
		if err := e.do("initiate the replica set of MongoDB, and create the store", func() error {
			if err := await(ctx, func() error { return d.loadCertificates(ctx) }); err != nil {
				return err
			}
			if err := await(ctx, func() error { return d.set.Initiate(ctx) }); err != nil {
				return fmt.Errorf("%w\n  Check that the machines reach each other on port %d, and repeat this command", err, d.machines.MongoDB.Port)
			}
			fmt.Fprintln(e.out, "initiated the replica set of MongoDB")
			d.ask(ctx)
			return nil
		}); err != nil {
			return err
		}
	}
	if d.primary() == "" && !e.dry && (d.members.Initiated() || d.machines.hasRun()) {
		return fmt.Errorf("MongoDB has no primary\n  %s\n  Repeat this command when two members run. %s", d.members, restoreAdvice)
	}
	return nil
}

// promote waits until a new member has copied the data, and then lets it vote. It reports whether the member votes.
func (d *mongod) promote(ctx context.Context, e effects) (votes bool, err error) {
	if d.primary() == "" {
		return false, nil
	}
	found, err := d.set.List(ctx, d.primary())
	if err != nil || !d.change.add && slices.ContainsFunc(found, func(m replicaset.Listed) bool { return m.Address == d.address() && m.Votes > 0 }) {
		return err == nil, err
	}
	if !e.service && d.set.Ask(ctx, d.address()).Err != nil { // the user has yet to start it
		return false, nil
	}
	return true, e.do("let this machine's member of MongoDB vote, once it has copied the data", func() error {
		fmt.Fprintln(e.out, "waiting until this machine's member of MongoDB has copied the data")
		if err := d.awaitCopy(ctx); err != nil {
			return fmt.Errorf("MongoDB has not copied the data to this machine: %w\n  See journalctl -u %s. The member votes only after you repeat this command", err, mongodUnit)
		}
		return d.onPrimary(ctx, func(primary string) error { return d.set.Promote(ctx, primary, d.address()) })
	})
}

func (d *mongod) awaitCopy(ctx context.Context) error {
	for end := time.Now().Add(syncWait); time.Now().Before(end) && retry.Sleep(ctx, 300*time.Millisecond); {
		var own replicaset.Member
		if err := await(ctx, func() error {
			own = d.set.Ask(ctx, d.address())
			if own.Empty() {
				return fmt.Errorf("the other machines do not reach it on port %d", d.machines.MongoDB.Port)
			}
			return own.Err
		}); err != nil || own.Serves() {
			return err
		}
	}
	return errors.New("the copy has taken more than an hour")
}

// startMongoDB starts this machine's member, and forms or joins the set as far as the other machines allow.
func (a *Application) startMongoDB(ctx context.Context) error {
	d, e := a.mongod, a.effects
	if d == nil {
		return nil
	}
	if !d.hasData() { // a unit that keeps failing must not start before the set has forgotten its vote
		if err := e.stop(ctx, mongodUnit); err != nil {
			return err
		}
	}
	if err := d.setDataAside(e, func() bool { return anyListens(ctx, []string{a.Host}, a.machines.MongoDB.Port) }); err != nil {
		return err
	}
	for _, step := range []func() error{
		func() error { return d.join(ctx, e) },
		func() error { return d.writeFiles(e) },
		func() error { return d.start(ctx, e) },
		func() error { return d.withdrawPermit(e) },
		func() error { return d.form(ctx, e, a.member) },
	} {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}
