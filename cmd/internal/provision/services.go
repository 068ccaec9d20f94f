package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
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

// startEtcd starts the member. If another member runs, it waits until the two work together.
func (a *Application) startEtcd(ctx context.Context) error {
	m := a.member
	if a.service {
		if err := setup.CreateUserAndDirectories(ctx, a.Place.Program); err != nil {
			return err
		}
	}
	if a.service && !m.hasData() { // a unit that keeps failing must not start with its former identity
		if err := setup.Run(ctx, "systemctl", "stop", etcdUnit); err != nil {
			return err
		}
	}
	if err := m.setDataAside(ctx, a.Out); err != nil {
		return err
	}
	if err := m.join(ctx, a.Out); err != nil {
		return err
	}
	if err := cmp.Or(m.writeFiles(a.Out), m.withdrawPermit()); err != nil || !a.service {
		return err
	}
	if err := setup.Enable(ctx, etcdUnit, "start"); err != nil {
		return err
	}
	m.formed = m.formed || m.othersRun(ctx)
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
			"  Otherwise check that the machines reach each other on the ports %d and %d, and see journalctl -u %s. Then repeat this command", err, a.machines.EtcdPort, a.machines.peerPort(), etcdUnit)
	}
	fmt.Fprintf(a.Out, "service %s runs, and starts at boot\n", etcdUnit)
	return m.withdrawPermit()
}

// bindEtcd lets a new etcd elect leaders for a store that has had some: after growing, or after a rebuild.
func (a *Application) bindEtcd(ctx context.Context) error {
	if a.machines.StoreID == "" || !a.member.formed {
		return nil
	}
	return await(ctx, func() error {
		return a.member.ask(ctx, a.machines.Hosts, func(ctx context.Context, client *clientv3.Client) error {
			_, err := replica.AdoptEtcd(ctx, client, a.core.Etcd.Prefix, record.Term{Installation: a.machines.StoreID})
			return err
		})
	})
}

// startReplicore starts the process, logs in, and says what the control plane still waits for.
func (a *Application) startReplicore(ctx context.Context) (err error) {
	switch {
	case a.service && a.uncopied: // the process exits until the copy is complete, and systemd starts it again
		err = setup.Enable(ctx, a.Place.Program, "start", "--no-block")
	case a.service:
		err = a.Place.Start(ctx, a.Out, "start")
	}
	if err == nil && !a.uncopied {
		err = a.LogIn(ctx, &a.core, a.store)
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(a.Out)
	if !a.service {
		fmt.Fprintf(a.Out, "Keep these two programs running, and restart replicore if its configuration has changed:\n  etcd --config-file %s\n  %s\n",
			setup.Shell(a.member.path(memberConfig)), a.Place.Command("server"))
	}
	switch {
	case a.uncopied && !a.service:
		fmt.Fprintf(a.Out, "Start etcd now. Start replicore once the store has been copied: apply the file on %s last.\n", a.machines.GrowsFrom)
	case a.grows() && !a.service:
		fmt.Fprintln(a.Out, "Start replicore on the other machines too.")
	case a.uncopied:
		fmt.Fprintf(a.Out, "The service replicore keeps restarting until the store has been copied. Apply the file on %s last.\n"+
			"To use replictl on this machine, run replicore init after the copy.\n", a.machines.GrowsFrom)
	case a.Rebuild && !a.member.formed:
		fmt.Fprintf(a.Out, "The new etcd has no majority yet. Apply the file with --rebuild on %s too.\n", strings.Join(a.machines.others(a.Host), " and "))
	case !a.service:
	case !a.member.formed:
		fmt.Fprintf(a.Out, "The control plane waits for a second machine. None answers on port %d yet: apply the file on %s.\n",
			a.machines.peerPort(), strings.Join(a.machines.others(a.Host), " and "))
	default:
		if err := await(ctx, func() error { return a.checkReady(ctx) }); err != nil {
			return fmt.Errorf("replicore runs, but is not ready: %w\n  The files are complete. See journalctl -u replicore", err)
		}
		fmt.Fprintln(a.Out, "This machine is ready. After the last machine, check the control plane:\n  replictl doctor")
	}
	return nil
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
