package provision

import (
	"context"
	"crypto/tls"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/release"
)

const (
	mongodUnit = "replicore-mongodb"

	// These paths are relative to the directory of replicore.yaml. The user of replicore cannot read them.
	mongodDir    = "mongodb"
	mongodConfig = "mongodb/replicore-mongod.conf" // agents recognize the process by this name
	mongodKey    = "mongodb/key"
	mongodPair   = "mongodb/member.pem"
	mongodRoots  = "mongodb/ca.crt"
)

// mongod is this machine's member of the store's replica set.
type mongod struct {
	folder
	machines *machines
	set      *replicaset.Set
	replace  bool // the user allows the removal of a lost member

	version   string             // of the installed program
	members   replicaset.Members // as last asked
	change    change
	founds    bool // both other members have said that they have never belonged to a set
	initiates bool // this apply initiates the set
}

func newMongod(m *machines, host string, authority *ca.Authority, client *tls.Config, place setup.Place) *mongod {
	return &mongod{folder: folder{place: place, host: host, authority: authority, program: "MongoDB", pair: mongodPair, name: "mongodb", record: mongodConfig, sign: "WiredTiger"},
		machines: m, set: m.replicaSet(client)}
}

func (d *mongod) address() string { return address(d.host, d.machines.MongoDB.Port) }

// checkMachine refuses a machine that lacks the program, or that has files of another MongoDB in our place.
func (d *mongod) checkMachine(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	const install = "Install MongoDB 6.0 or later: see docs/install/high-availability.md"
	if d.version, err = replicaset.Installed(ctx); err != nil {
		return fmt.Errorf("%w\n  %s", err, install)
	}
	if release.Older(d.version, "6.0") {
		return fmt.Errorf("the mongod of this machine has version %s\n  %s", d.version, install)
	}
	if !d.hasData() && !d.configured() {
		return nil
	}
	key, _ := readFile(d.path(mongodKey))
	text, _ := readFile(d.path(mongodConfig))
	if strings.TrimSpace(string(key)) != d.set.Key || !strings.Contains(string(text), d.listens()) {
		return fmt.Errorf("this machine has a MongoDB with another key or port than the file names\n"+
			"  Use the file that has set it up. If you no longer need that MongoDB, stop it, and move %s and %s away", d.path(mongodDir), d.dataDir())
	}
	return nil
}

// writeFiles writes the files of a member without data. The member waits, unless the set is new, or has a primary that gives it no vote yet.
func (d *mongod) writeFiles(e effects) error {
	if d.hasData() {
		return nil
	}
	how := d.howToStart()
	waiting := how != startFounds && how != startJoins
	if d.configured() { // they never change, and the user may have edited them
		if err := d.setWaiting(e, waiting); err != nil {
			return err
		}
		return d.writeForFirstStart(e, nil)
	}
	pair, err := d.issue(waiting)
	if err != nil {
		return err
	}
	return d.writeForFirstStart(e, []file{
		{path: d.path(mongodKey), content: []byte(d.set.Key + "\n"), mode: 0o600},
		{path: d.path(mongodRoots), content: ca.EncodeCertificates(d.authority.Root()), mode: 0o644},
		pair,
		{d.path(mongodConfig), d.configuration(), 0o640, "the configuration of MongoDB"},
	})
}

func (d *mongod) listens() string { return fmt.Sprintf("port: %d\n", d.machines.MongoDB.Port) }

func (d *mongod) configuration() []byte {
	bind := "bindIpAll: true"
	if setup.ListenAddress(d.host, 0) == address(d.host, 0) {
		bind = "bindIp: " + setup.YAML(d.host)
	}
	quote := setup.YAML
	return fmt.Appendf(nil, `# Written by replicore apply, for the service replicore-mongodb. The sizes are small, because the machine may also run a database.
storage:
  dbPath: %s
  wiredTiger: {engineConfig: {cacheSizeGB: 0.5}}
replication: {replSetName: %s, oplogSizeMB: 1024}
systemLog: {quiet: true} # the log goes to the journal, which limits its size
net:
  %s  %s
  ipv6: %t
  unixDomainSocket: {enabled: false}
  tls: {mode: requireTLS, certificateKeyFile: %s, CAFile: %s}
security: {authorization: enabled, keyFile: %s, javascriptEnabled: false}
setParameter:
  enableLocalhostAuthBypass: false # or a local user could become the first administrator
  authenticationMechanisms: SCRAM-SHA-256
  diagnosticDataCollectionEnabled: false
  shutdownTimeoutMillisForSignaledShutdown: 2000
`, quote(d.data()), replicaset.Name, d.listens(), bind, d.machines.usesIPv6(), quote(d.path(mongodPair)), quote(d.path(mongodRoots)), quote(d.path(mongodKey)))
}

// start starts the member, and waits until it answers.
func (d *mongod) start(ctx context.Context, e effects) error {
	return e.start(ctx, mongodUnit, func() error {
		// The first call gives the new files to the service's user.
		if err := setup.CreateUserAndDirectories(ctx, d.place.Program); err != nil {
			return err
		}
		if err := setup.Enable(ctx, mongodUnit, "start"); err != nil {
			return err
		}
		if err := await(ctx, func() error { return d.set.Ask(ctx, d.address()).Err }); err != nil {
			return fmt.Errorf("MongoDB does not work on this machine: %w\n  See journalctl -u %s. Then repeat this command", err, mongodUnit)
		}
		fmt.Fprintf(e.out, "service %s runs, and starts at boot\n", mongodUnit)
		return nil
	})
}
