package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/replicaset"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// startTimeout bounds each wait for a program that has been started.
const startTimeout = time.Minute

// await repeats attempt() until it succeeds. After startTimeout, it returns the last error.
func await(ctx context.Context, attempt func() error) error {
	for end := time.Now().Add(startTimeout); ; {
		if err := attempt(); err == nil || time.Now().After(end) || !retry.Sleep(ctx, 300*time.Millisecond) {
			return err
		}
	}
}

// createUsers does what the package does, and "make install" does not.
func (a *Application) createUsers(ctx context.Context) error {
	if !a.service || a.dry {
		return nil
	}
	return setup.CreateUserAndDirectories(ctx, a.Place.Program)
}

// startEtcd starts the member. If another member runs, it waits until the two work together.
func (a *Application) startEtcd(ctx context.Context) error {
	m, e := a.member, a.effects
	if !m.hasData() { // a unit that keeps failing must not start with its former identity
		if err := e.stop(ctx, etcdUnit); err != nil {
			return err
		}
	}
	if err := m.setDataAside(e, func() bool { return anyListens(ctx, []string{a.Host}, a.machines.peerPort()) }); err != nil {
		return err
	}
	if err := m.join(ctx, e); err != nil {
		return err
	}
	// If the store answers, the plan has made sure that it has had no leader, or that etcd is rebuilt.
	if err := m.writeFiles(e, a.mongod == nil || a.mongod.founds || m.formed || a.storeAnswers()); err != nil {
		return err
	}
	if err := e.start(ctx, etcdUnit, func() error { return a.runEtcd(ctx) }); err != nil {
		return err
	}
	return m.withdrawPermit(e)
}

func (a *Application) runEtcd(ctx context.Context) error {
	m := a.member
	if err := setup.Enable(ctx, etcdUnit, "start"); err != nil {
		return err
	}
	m.formed = m.formed || !m.waits() && m.othersRun(ctx)
	if m.formed {
		fmt.Fprintln(a.Out, "waiting up to a minute for etcd to work with the other machines")
	}
	if err := await(ctx, func() (err error) {
		if m.formed {
			_, err = m.list(ctx, a.Host)
		} else if !m.hasData() || !anyListens(ctx, []string{a.Host}, a.machines.peerPort()) {
			err = errors.New("it has not started")
		}
		return err
	}); err != nil {
		return fmt.Errorf("etcd does not work on this machine: %w\n  If another machine was set up with other hosts, apply this file there too.\n"+
			"  Otherwise see journalctl -u %s on each machine, and check that they reach each other on the ports %d and %d. Then repeat this command",
			err, etcdUnit, a.machines.EtcdPort, a.machines.peerPort())
	}
	fmt.Fprintf(a.Out, "service %s runs, and starts at boot\n", etcdUnit)
	return nil
}

// bindEtcd lets a new etcd elect leaders for a store that has had some: after growing, or after a rebuild.
func (a *Application) bindEtcd(ctx context.Context) error {
	if a.machines.StoreID == "" || !a.member.formed || !a.storeAnswers() || a.dry {
		return nil
	}
	return await(ctx, func() error {
		return a.member.ask(ctx, a.machines.Hosts, func(ctx context.Context, client *clientv3.Client) error {
			_, err := replica.AdoptEtcd(ctx, client, a.core.Etcd.Prefix, record.Term{Installation: a.machines.StoreID})
			return err
		})
	})
}

// startReplicore starts the process, and logs in.
func (a *Application) startReplicore(ctx context.Context) error {
	if a.postponed() {
		return nil
	}
	usable := a.storeAnswers() && !a.uncopied()
	if err := a.start(ctx, a.Place.Program, func() error {
		if !usable { // the process may exit until the store is complete, and systemd starts it again
			return setup.Enable(ctx, a.Place.Program, "start", "--no-block")
		}
		return a.Place.Start(ctx, a.Out, "start")
	}); err != nil || !usable {
		return err
	}
	return a.do("log replictl in, unless it is", func() error { return a.LogIn(ctx, &a.core, a.store) })
}

// finishMongoDB lets a new member vote. That comes last, because its copy of the data can take long.
func (a *Application) finishMongoDB(ctx context.Context) (err error) {
	if a.mongod == nil || !a.storeAnswers() {
		return nil
	}
	if a.votes, err = a.mongod.promote(ctx, a.effects); err != nil || a.dry {
		return err
	}
	return a.mongod.onPrimary(ctx, func(string) error { return a.mongod.noteFCV(ctx) })
}

// advise says what the control plane still waits for.
func (a *Application) advise(ctx context.Context) error {
	m := a.machines
	fmt.Fprintln(a.Out)
	if a.dry {
		fmt.Fprintln(a.Out, "This was a dry run: nothing has changed.")
		return nil
	}
	if !a.service {
		a.advisePrograms()
	}
	if a.mongod != nil && a.mongod.waits() {
		fmt.Fprintln(a.Out, "This machine votes once both others have said that they are new too. If they are not, wait until both run, and repeat this command with --replace.")
	}
	const login = "To use replictl on this machine, run replicore init afterwards.\n"
	switch {
	case a.mongod != nil && !a.votes && !a.service:
		fmt.Fprintln(a.Out, "Start mongod and etcd now. Repeat this command when they run on all three machines.")
	case m.Restores && a.uncopied() && a.storeAnswers():
		fmt.Fprintln(a.Out, "The new store is empty. Restore the backup on one of the machines:\n  replicore store restore FILE")
	case a.uncopied() && m.GrowsFrom != "" && !a.service:
		fmt.Fprintf(a.Out, "Start etcd now. Start replicore once the store has been copied: apply the file on %s last.\n", m.GrowsFrom)
	case a.grows() && !a.service:
		fmt.Fprintln(a.Out, "Start replicore on the other machines too.")
	case a.uncopied() && m.GrowsFrom != "" && !a.storeAnswers():
		fmt.Fprintf(a.Out, "MongoDB waits for all three machines, and replicore for the copy of the store. Apply the file on %s last.\n"+login, m.GrowsFrom)
	case a.uncopied() && m.GrowsFrom != "":
		fmt.Fprintf(a.Out, "The service replicore keeps restarting until the store has been copied. Apply the file on %s last.\n"+login, m.GrowsFrom)
	case !a.storeAnswers():
		silent := a.mongod.members.Where(func(m replicaset.Member) bool { return m.Err != nil })
		fmt.Fprintf(a.Out, "MongoDB waits for all three machines. Apply the file on those that do not answer yet:\n  %s\n"+login, silent)
	case a.Rebuild && !a.member.formed:
		fmt.Fprintf(a.Out, "The new etcd has no majority yet. Apply the file with --rebuild on %s too.\n", strings.Join(m.others(a.Host), " and "))
	case !a.service:
	case !a.member.formed:
		fmt.Fprintf(a.Out, "The control plane waits for a second machine. None answers on port %d yet: apply the file on %s.\n",
			m.peerPort(), strings.Join(m.others(a.Host), " and "))
	default:
		if err := await(ctx, func() error { return a.checkReady(ctx) }); err != nil {
			return fmt.Errorf("replicore runs, but is not ready: %w\n  The files are complete. See journalctl -u replicore", err)
		}
		fmt.Fprintln(a.Out, "This machine is ready. After the last machine, check the control plane:\n  replictl doctor")
	}
	return nil
}

func (a *Application) advisePrograms() {
	count, mongod := "two", ""
	if a.mongod != nil {
		count, mongod = "three", "  mongod --config "+escape.Shell(a.mongod.path(mongodConfig))+"\n"
	}
	fmt.Fprintf(a.Out, "Keep these %s programs running, and restart replicore if its configuration has changed:\n%s  etcd --config-file %s\n  %s\n",
		count, mongod, escape.Shell(a.member.path(memberConfig)), a.Place.Command("server"))
}

func (a *Application) checkReady(ctx context.Context) error {
	credentials, err := replica.NewCredentials(a.core, nil)
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(transport.ExpectController(ctx), http.MethodGet, a.core.API.Advertise+"/readyz", nil)
	if err != nil {
		return err
	}
	answer, err := transport.NewClient(transport.ClientConfig{DialTimeout: answerTimeout, Timeout: answerTimeout, NewConnections: true, TLS: credentials.Peers}).Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode != http.StatusOK {
		reasons, _ := io.ReadAll(io.LimitReader(answer.Body, 4096))
		return errors.New(strings.TrimSpace(string(reasons)))
	}
	return nil
}
