package provision

import (
	"context"
	"fmt"
	"io"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// installedMember returns the member of etcd that replicore apply has set up in a place. It has a new key, so it can be a client even after
// the certificate on the disk has expired.
func installedMember(place setup.Place) (*member, error) {
	own, err := readMemberKeys(place)
	if err != nil {
		return nil, fmt.Errorf("replicore apply has set up no etcd in %s: %w\n  If you gave it --dir, give the same here. For your own etcd, follow %s", place.Config, err, byHand)
	}
	dir := (&folder{place: place}).path(etcdAuthorityDir)
	authority, err := ca.LoadIssuing(dir)
	if err != nil {
		return nil, err
	}
	if ca.Pin(authority.Root()) != own.pin() {
		return nil, fmt.Errorf("%s is not the authority that etcd trusts\n  Copy that directory from one of the other machines", dir)
	}
	return newMember(nil, own.Name, authority, place)
}

// installedMongod returns the member of MongoDB on the machine of a member of etcd, or nil if the store is the user's own.
func installedMongod(m *member) (*mongod, error) {
	if !setup.Exists(m.place.File()) || !setup.Exists(m.path(mongodConfig)) {
		return nil, nil
	}
	core, err := config.LoadCore(m.place.File(), nil)
	if err != nil || !replica.HasAppliedStore(&core) {
		return nil, err
	}
	var all machines
	all.Hosts, _ = hostsOf(&core)
	if all.MongoDB, err = readMongoDB(m.place.Config); err != nil {
		return nil, err
	}
	return newMongod(&all, m.host, m.authority, m.tls, m.place), nil
}

// Renew gives this machine's members of etcd and MongoDB new keys and certificates. It needs no running program, and no program needs a restart.
func Renew(ctx context.Context, place setup.Place, out io.Writer) error {
	m, err := installedMember(place)
	if err != nil {
		return err
	}
	if err := m.renew(out); err != nil {
		return err
	}
	d, err := installedMongod(m)
	if d == nil {
		return err
	}
	if err := d.renew(out); err != nil || !anyListens(ctx, []string{d.host}, d.machines.MongoDB.Port) {
		return err
	}
	if err := d.set.ReloadCertificate(ctx, d.address()); err != nil {
		return fmt.Errorf("MongoDB has not loaded its new certificate: %w\n  Run: systemctl restart %s", err, mongodUnit)
	}
	return nil
}

// renew replaces the member's key and certificate. A member that waits keeps waiting.
func (f *folder) renew(out io.Writer) error {
	pair, err := f.issue(f.waits())
	if err != nil {
		return err
	}
	return effects{out: out}.write(pair)
}

// RaiseFCV raises the feature compatibility version of the store to the series that all three members run.
func RaiseFCV(ctx context.Context, place setup.Place, out io.Writer) error {
	var d *mongod
	m, err := installedMember(place)
	if err == nil {
		d, err = installedMongod(m)
	}
	if d == nil {
		return fmt.Errorf("replicore apply has set up no MongoDB in %s%s\n  If you gave it --dir, give the same here", place.Config, because(err))
	}
	d.ask(ctx)
	if d.primary() == "" || len(d.members.Where(replicaset.Member.Serves)) < 3 {
		return fmt.Errorf("MongoDB has to run on all three machines\n  %s", d.members)
	}
	version := d.members[0].Version
	if other := d.members.OtherSeries(version); len(other) > 0 {
		return fmt.Errorf("%s runs MongoDB %s, but %s runs %s\n  Install the same series on all three machines, and restart %s on one after the other",
			d.members[0].Address, version, other[0].Address, other[0].Version, mongodUnit)
	}
	series := release.OfMongoDB(version).Series()
	before, finished, err := d.set.FCV(ctx, d.primary())
	if err == nil && (before != series || !finished) {
		err = d.set.SetFCV(ctx, d.primary(), series)
	}
	if err == nil {
		err = d.noteFCV(ctx)
	}
	if err != nil {
		return fmt.Errorf("raise the feature compatibility version: %w\n  Repeat this command", err)
	}
	fmt.Fprintf(out, "the feature compatibility version is %s, like the programs on all three machines\n", series)
	return nil
}

func because(err error) string {
	if err == nil {
		return ""
	}
	cause, _, _ := strings.Cut(err.Error(), "\n")
	return "\n  " + cause
}

// openStore opens the store with all rights.
func (d *mongod) openStore(core *config.Core) (*mongo.Store, error) {
	return mongo.Open(mongo.Config{TLS: d.set.TLS.Clone,
		Config: store.Config{URL: d.set.OwnersURL(), Database: core.Store.Database, FinishedTTL: core.Runs.FinishedTTL, AuditTTL: core.Audit.TTL}})
}

// noteFCV writes the feature compatibility version into the store. The user of replicore may not ask MongoDB for it.
func (d *mongod) noteFCV(ctx context.Context) error {
	core, err := config.LoadCore(d.place.File(), nil)
	if err != nil {
		return err
	}
	s, err := d.openStore(&core)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	fcv, _, err := d.set.FCV(ctx, d.primary())
	if err != nil {
		return err
	}
	return s.NoteFCV(ctx, fcv)
}
