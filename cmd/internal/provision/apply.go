package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// Application sets up one machine. It makes all its checks before it changes anything, and can be repeated after any failure.
type Application struct {
	File    string
	Host    string // empty for the host that has an address of this machine
	Replace bool   // allows the removal of a lost member from etcd
	Rebuild bool   // allows a new etcd, if the former one has no majority
	Place   setup.Place
	Out     io.Writer
	// LogIn gives replictl a login.
	LogIn func(ctx context.Context, core *config.Core, s store.Store) error

	machines  *machines
	authority *ca.Authority
	member    *member
	service   bool         // systemd runs the programs
	before    *config.Core // nil if the machine has no configuration
	core      config.Core  // the new configuration; its paths are valid once it has been written
	store     *mongo.Store
	uncopied  bool // MongoDB awaits the copy of the first machine's store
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
		a.prepareStore, a.startEtcd, a.bindEtcd, a.moveStore, a.configure, a.startReplicore,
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
	a.service = a.Place.HasUnit(ctx)
	if a.member, err = newMember(a.machines, a.Host, ofEtcd, a.Place); err != nil {
		return err
	}
	a.member.replace, a.member.rebuild = a.Replace, a.Rebuild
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
		return a.member.checkMachine(ctx)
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
		return fmt.Errorf("this machine runs another control plane than that of %s\n  To keep it, prepare the file here, with --from %s", a.File, path)
	}
	if host, port := splitURL(before.API.Advertise); host != a.Host || port != a.machines.Port {
		return fmt.Errorf("%s is for %s, and cannot become %s", path, before.API.Advertise, urlOf(a.Host, a.machines.Port))
	}
	return a.member.checkMachine(ctx)
}

func (a *Application) checkConfiguration(context.Context) error {
	core, opened, err := try(func(dir string) ([]file, error) {
		return a.configuration(setup.Place{Program: a.Place.Program, Config: dir, Data: dir})
	}, func(path string) (config.Core, error) { return config.LoadCore(path, nil) })
	if err != nil {
		return err
	}
	replicated, isMongo := opened.(*mongo.Store)
	if !isMongo {
		return errors.Join(fmt.Errorf("the store %s is not MongoDB\n  Unset REPLICORE_STORE_URL", core.Store), opened.Close())
	}
	a.core, a.store = core, replicated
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
	for _, listen := range addresses {
		if err := setup.TryListen(listen); err != nil {
			return fmt.Errorf("%w\n  Stop the process that uses the port. If no machine is set up yet, you can also prepare the file with another --port or --etcd-port", err)
		}
	}
	return nil
}

// checkControlPlane compares the file with MongoDB and with the other machines.
func (a *Application) checkControlPlane(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	m := a.machines
	fmt.Fprintln(a.Out, "checking MongoDB and the other machines")
	if err := a.store.RequireServer(ctx); err != nil {
		return fmt.Errorf("cannot use MongoDB at %s\n  %w\n  If the URL, the password or --store-database is wrong, prepare the file again", a.core.Store, err)
	}
	term, err := a.store.Term(ctx)
	switch unused := errors.Is(err, store.ErrNotFound) || err == nil && term.Term == 0 && term.Installation != m.StoreID; {
	case m.GrowsFrom != "" && (unused || errors.Is(err, mongo.ErrUnfinishedCopy)):
		a.uncopied = true
	case err != nil && !unused:
		return err
	case m.StoreID != "" && term.Installation != m.StoreID:
		return fmt.Errorf("%s does not hold the store of this control plane\n  To grow, prepare the file with an unused --store-database", a.storeName())
	}
	if !a.uncopied { // etcd is asked second: if the store has had a leader by now, etcd has had a majority
		a.member.term = term.Term
	}
	if a.Rebuild { // the new etcd has to be bound to the store
		m.StoreID = cmp.Or(m.StoreID, term.Installation)
	}
	ofMember := a.member.plan(ctx)
	return cmp.Or(a.checkGrowing(ctx), ofMember) // a rebuild cannot help a machine that has yet to grow
}

func (a *Application) storeName() string {
	return fmt.Sprintf("database %s of %s", a.core.Store.Database, a.core.Store)
}

// prepareStore creates a new store, or keeps every replicore process from leading until the copy is complete.
func (a *Application) prepareStore(ctx context.Context) error {
	if a.uncopied {
		return a.store.ReserveCopy(ctx, a.machines.StoreID)
	}
	return a.store.Init(ctx)
}

// configure writes the files of replicore.
func (a *Application) configure(ctx context.Context) error {
	files, err := a.configuration(a.Place)
	if err != nil {
		return err
	}
	// If the process stopped only after the change, a repeat after a crash would not know that it needs a restart.
	if a.service && a.before != nil && !a.upToDate() {
		if err := setup.Run(ctx, "systemctl", "stop", a.Place.Program); err != nil {
			return err
		}
	}
	if err := write(a.Out, files...); err != nil {
		return err
	}
	a.core, err = config.LoadCore(a.Place.File(), nil)
	return err
}
