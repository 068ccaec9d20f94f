package provision

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// Application sets up one machine. It makes all its checks before it changes anything, and can be repeated after any failure.
type Application struct {
	File    string
	Host    string // empty for the host that has an address of this machine
	Replace bool   // allows the removal of a lost member from etcd and MongoDB
	Rebuild bool   // allows a new etcd, if the former one has no majority
	DryRun  bool   // prints the changes, and makes none
	Place   setup.Place
	Out     io.Writer
	// LogIn gives replictl a login.
	LogIn func(ctx context.Context, core *config.Core, s store.Store) error
	// AwaitInBackground starts a process that calls AwaitOthers, on a machine without systemd.
	AwaitInBackground func() error

	effects
	machines  *machines
	authority *ca.Authority
	member    *member
	mongod    *mongod      // nil if the user has a MongoDB of their own
	before    *config.Core // nil if the machine has no configuration
	core      config.Core  // the new configuration; its paths are valid once it has been written
	store     *mongo.Store

	situation situation
	leaves    bool // a restore replaces this machine's members
	votes     bool // this machine's member of MongoDB votes
}

// Run sets the machine up, and starts its services.
func (a *Application) Run(ctx context.Context) error {
	defer func() {
		if a.store != nil {
			_ = a.store.Close()
		}
	}()
	for _, step := range []func(context.Context) error{
		a.read, a.checkExisting, a.checkConfiguration, a.checkPorts, a.checkControlPlane,
		a.createUsers, a.setFormerSetAside, a.startMongoDB, a.checkAgainWithStore,
		a.prepareStore, a.startEtcd, a.bindEtcd, a.moveStore, a.configure, a.keepAsking, a.startReplicore, a.finishMongoDB, a.advise,
	} {
		if err := step(ctx); err != nil && ctx.Err() != nil {
			return errors.New("the command was interrupted\n  Run it again")
		} else if err != nil {
			return err
		}
	}
	return nil
}

func (a *Application) read(ctx context.Context) (err error) {
	if a.machines, err = readMachines(a.File); err != nil {
		return err
	}
	if info, err := os.Stat(a.File); err == nil && info.Mode().IsRegular() && info.Mode().Perm()&0o044 != 0 {
		fmt.Fprintf(a.Out, "warning: other users can read the secrets in %s; run chmod 600 on it\n", a.File)
	}
	if a.authority, err = ca.Parse([]byte(a.machines.Authority)); err != nil {
		return fmt.Errorf("%s: authority: %w", a.File, err)
	}
	ofEtcd, err := ca.Parse([]byte(a.machines.EtcdAuthority))
	if err != nil {
		return fmt.Errorf("%s: etcd_authority: %w", a.File, err)
	}
	if a.Host, err = ownHost(ctx, a.machines.Hosts, plainHost(a.Host)); err != nil {
		return err
	}
	a.effects = effects{out: a.Out, dry: a.DryRun, service: a.Place.HasUnit(ctx), gone: map[string]bool{}}
	if a.member, err = newMember(a.machines, a.Host, ofEtcd, a.Place); err != nil {
		return err
	}
	a.member.replace, a.member.rebuild = a.Replace, a.Rebuild
	if a.machines.MongoDB != nil {
		a.mongod = newMongod(a.machines, a.Host, ofEtcd, a.member.tls, a.Place)
		a.mongod.replace = a.Replace
	}
	return nil
}

// ownHost returns the host that this machine is. Behind NAT, only the user can tell.
func ownHost(ctx context.Context, hosts []string, given string) (string, error) {
	var local []string
	for _, host := range hosts {
		addresses, err := net.DefaultResolver.LookupHost(ctx, host)
		if err != nil {
			return "", fmt.Errorf("this machine cannot resolve %s\n  Add the name to DNS, or prepare the file again with addresses", host)
		}
		if slices.ContainsFunc(addresses, func(ip string) bool { return setup.TryListen(address(ip, 0)) == nil }) {
			local = append(local, host)
		}
	}
	switch {
	case given == "" && len(local) == 1:
		return local[0], nil
	case given == "" && len(local) == 0:
		return "", fmt.Errorf("the file names %s, and none of them has an address of this machine\n"+
			"  If that list is wrong, prepare the file again, and apply it on all machines. Behind NAT, name this machine with --host", strings.Join(hosts, ", "))
	case given == "":
		return "", fmt.Errorf("cannot tell which of %s this machine is\n  Name one of them with --host", strings.Join(hosts, ", "))
	case !slices.Contains(hosts, given):
		return "", fmt.Errorf("--host %s is not in the file, which names %s", given, strings.Join(hosts, ", "))
	case len(local) > 0 && !slices.Contains(local, given):
		return "", fmt.Errorf("this machine has the address of %s, not of %s", local[0], given)
	}
	return given, nil
}

// grows reports whether this machine still uses the store that has to be copied.
func (a *Application) grows() bool { return a.before != nil && a.before.EmbedsEtcd() }

// checkExisting refuses a machine that belongs to another control plane, or to this one under another name.
func (a *Application) checkExisting(ctx context.Context) error {
	path := a.Place.File()
	if !setup.Exists(path) {
		return a.checkMembers(ctx)
	}
	before, err := config.LoadCore(path, nil)
	if err != nil {
		return err
	}
	if err := checkOurs(&before, path); err != nil {
		return err
	}
	own, err := ca.Load(before.CA.CertFile, before.CA.KeyFile)
	if err != nil {
		return err
	}
	a.before = &before
	if !own.Root().Equal(a.authority.Root()) || a.grows() && a.machines.GrowsFrom != a.Host {
		return fmt.Errorf("this machine runs another control plane than that of %s\n  To keep it, prepare the file here, with --from %s", a.File, escape.Shell(path))
	}
	if host, port := splitURL(before.API.Advertise); host != a.Host || port != a.machines.Port {
		return fmt.Errorf("%s is for %s, and cannot become %s", path, before.API.Advertise, urlOf(a.Host, a.machines.Port))
	}
	if !a.grows() && replica.HasAppliedStore(&before) != (a.mongod != nil) {
		return fmt.Errorf("%s and %s name different stores, and only one is a MongoDB of replicore apply\n  Prepare the file again with --from %s",
			a.File, path, escape.Shell(path))
	}
	a.leaves = a.leavesFormerSet()
	if a.leaves {
		a.member.stale, a.mongod.stale = true, true
		if err := checkStoreLost(ctx, &before, path); err != nil {
			return err
		}
	}
	return a.checkMembers(ctx)
}

func (a *Application) checkMembers(ctx context.Context) error {
	if err := a.member.checkMachine(ctx); err != nil || a.mongod == nil {
		return err
	}
	return a.mongod.checkMachine(ctx)
}

func (a *Application) checkConfiguration(context.Context) (err error) {
	a.core, err = try(func(dir string) ([]file, error) {
		return a.configuration(setup.Place{Program: a.Place.Program, Config: dir, Data: dir})
	}, func(path string) (config.Core, error) { return config.LoadCore(path, nil) }, a.openStore)
	return err
}

func (a *Application) openStore(core *config.Core) (err error) {
	if a.mongod != nil {
		a.store, err = a.mongod.openStore(core)
		return err
	}
	opened, err := openStore(core)
	if err != nil {
		return err
	}
	a.store, _ = opened.(*mongo.Store)
	if a.store == nil {
		return errors.Join(fmt.Errorf("the store %s is not MongoDB\n  Unset REPLICORE_STORE_URL", core.Store), opened.Close())
	}
	return nil
}

// checkPorts refuses ports that are taken, unless our own program may hold them.
func (a *Application) checkPorts(ctx context.Context) error {
	runs := func(configured bool, unit string) bool { return configured && (!a.service || setup.Running(ctx, unit)) }
	var addresses []string
	if !runs(a.before != nil, a.Place.Program) {
		addresses = append(addresses, a.core.API.Listen, cmp.Or(a.core.Metrics.Listen, a.core.API.Listen))
	}
	if !runs(setup.Exists(a.member.path(memberConfig)), etcdUnit) {
		addresses = append(addresses, setup.ListenAddress(a.Host, a.machines.EtcdPort), setup.ListenAddress(a.Host, a.machines.peerPort()))
	}
	if a.mongod != nil && !runs(setup.Exists(a.mongod.path(mongodConfig)), mongodUnit) {
		addresses = append(addresses, setup.ListenAddress(a.Host, a.machines.MongoDB.Port))
	}
	for _, listen := range addresses {
		if err := setup.TryListen(listen); err != nil {
			return fmt.Errorf("%w\n  Stop the process that uses the port. If no machine is set up yet, you can also prepare the file with another --port, --etcd-port or --mongodb-port", err)
		}
	}
	return nil
}

func (a *Application) storeName() string {
	return fmt.Sprintf("database %s of %s", a.core.Store.Database, a.core.Store)
}

// prepareStore creates a new store, or keeps every replicore process from leading until the copy is complete.
func (a *Application) prepareStore(ctx context.Context) error {
	if !a.storeAnswers() {
		return nil
	}
	return a.do("create what is missing in "+a.storeName(), func() (err error) {
		if a.uncopied() {
			err = a.store.ReserveCopy(ctx, a.machines.StoreID)
		} else {
			err = a.store.Init(ctx)
		}
		if err != nil || a.mongod == nil {
			return err
		}
		// The user comes last, because the other machines would begin a new store in an empty database.
		return a.mongod.onPrimary(ctx, func(primary string) error { return a.mongod.set.AllowUser(ctx, primary, a.core.Store.Database) })
	})
}

// configure writes the files of replicore.
func (a *Application) configure(ctx context.Context) error {
	if a.postponed() {
		return nil
	}
	files, err := a.configuration(a.Place)
	if err != nil {
		return err
	}
	// If the process stopped only after the change, a repeat after a crash would not know that it needs a restart.
	if present, err := readFile(a.Place.File()); err == nil && !bytes.Equal(present, files[len(files)-1].content) {
		if err := a.stop(ctx, a.Place.Program); err != nil {
			return err
		}
	}
	if err := a.write(files...); err != nil || a.dry {
		return err
	}
	a.core, err = config.LoadCore(a.Place.File(), nil)
	return err
}
