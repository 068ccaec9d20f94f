package datastore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// Check prints the server's status, whether the other members are reachable, and the privileges that the driver needs. Check changes
// nothing. It returns an error if the built-in actions could not work.
func (d *Datastore) Check(ctx context.Context, out io.Writer) error {
	return d.CheckAndPredict(ctx, out, nil)
}

// CheckAndPredict prints the report of Check, and adds what a restart would do. The function prediction() formats those rows. If it
// is nil, the rows are left out.
func (d *Datastore) CheckAndPredict(ctx context.Context, out io.Writer, prediction func(*record.StartReport) [][]string) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(table, "%s:\t%s\n", name, value)
		}
	}
	status, err := d.server.check(ctx)
	d.server.explain(ctx, &status)
	problems := []error{err, status.files.Invalid}
	line("Driver", d.kind.Name)
	describe(&status, line)
	for _, pattern := range status.files.Empty {
		line("Watched", pattern+" matches no file now")
	}
	line("Allowed", cmp.Or(strings.Join(d.file.Allow, ", "), "nothing; datastore.allow turns the built-in actions on"))
	line("Neighbours", strings.Join(pathsOf(d.neighbours()), ", "))
	for _, caveat := range d.caveats(ctx, &status) {
		if caveat.Obstacle == record.ObstacleUnsupported {
			problems = append(problems, reason.Wrap(caveat))
		} else {
			line("Caveat", caveat.Caveat().Code+": "+caveat.String())
		}
	}
	// If one of these actions is allowed, the caveats above already report a wrong unit.
	if d.file.Replace.Restart == "" && !d.file.Stops() {
		if why := d.machineCheck.wrongSupervisor(ctx, &status); why != nil {
			problems = append(problems, why)
		}
	}
	if status.answers() && prediction != nil {
		for _, row := range prediction(&d.predictWithCertificates(ctx, &status, d.handsOver(&status), nil).StartReport) {
			fmt.Fprintln(table, strings.Join(row, "\t"))
		}
	}
	if status.answers() {
		problems = append(problems, d.checkPeers(ctx, line))
	} else if err == nil && !status.Has(driver.Unsupported) {
		problems = append(problems, errors.New("the datastore does not answer: "+status.Reason))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if rights := d.Rights(); rights != "" && !errors.Is(err, ErrLoginDelayed) {
		fmt.Fprintf(out, "\nThe least rights that the driver needs:\n\n  %s\n\n", strings.ReplaceAll(rights, "\n", "\n  "))
	}
	return errors.Join(problems...)
}

// CheckReboot returns why the built-in reboot would be refused on this machine, even if the config file does not allow reboots.
// A holder that reboots the machine itself needs this check, because the agent reports caveats only for allowed actions.
func (d *Datastore) CheckReboot(ctx context.Context) error {
	status, _ := d.server.check(ctx) // ignore the error, because an unresponsive server may be the reason for the reboot
	file := d.file
	file.Allow = []string{"reboot"}
	var problems []error
	check := &machineCheck{file: &file, supervisor: d.supervisor, host: d.host, neighbours: d.machineCheck.neighbours}
	for _, caveat := range slices.Concat(check.fresh(ctx, &status), check.ofControlPlane(ctx), check.unreadable(), check.ofUnjoined(ctx, &status, true)) {
		if caveat.Obstacle != record.ObstacleRisk {
			problems = append(problems, reason.Wrap(caveat))
		}
	}
	return errors.Join(problems...)
}

func describe(status *serverStatus, line func(name, value string)) {
	line("Product", status.Product)
	line("Server", strings.TrimSpace(status.StoreID+" "+status.StoreVersion))
	line("Status", strings.TrimSuffix(status.Status+": "+status.Reason, ": "))
	line("Role", status.Role)
	for _, shard := range status.Shards[:min(len(status.Shards), 5)] {
		text := strings.TrimSpace(shard.ID + " " + shard.Role)
		if shard.Lag != nil {
			text += fmt.Sprintf(", %v %s behind", shard.Lag.Value, shard.Lag.Unit)
		}
		line("Shard", text)
	}
	for _, name := range slices.Sorted(maps.Keys(status.Attributes)) {
		line("Attribute", fmt.Sprintf("%s=%v", name, status.Attributes[name]))
	}
	line("Unsafe to stop", status.UnsafeToStop())
	for _, work := range status.OtherWork() {
		line("Other work", work.Cause)
	}
	if writes := status.Writes; writes != nil {
		line("Writes", strings.TrimSuffix(strings.TrimSpace(fmt.Sprintf("%s: %s %s", writes.State, writes.Cause, writes.Advice)), ":"))
	}
	facts := new(machine.Watch).Status(status.PID)
	if status.PID != 0 {
		line("Process", strings.TrimSpace(fmt.Sprintf("%d %s %s", status.PID, machine.Name(status.PID), machine.Service(status.PID))))
	}
	line("Needs restart", agent.JoinReasons(status.NeedsRestart, facts.Outdated))
	line("Needs reboot", facts.NeedsReboot)
}

// peers logs in to the other members, and returns the result for each address.
func (d *Datastore) peers(ctx context.Context) (peers map[string]error, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*d.file.Timeout)
	defer cancel()
	err = d.server.with(func(dr driver.Driver) (err error) {
		peers, err = dr.Peers(ctx)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("%s cannot be queried for its peers: %w", d.file.Address, err)
	}
	return peers, nil
}

func (d *Datastore) checkPeers(ctx context.Context, line func(name, value string)) error {
	peers, err := d.peers(ctx)
	problems := []error{err}
	for _, address := range slices.Sorted(maps.Keys(peers)) {
		if err := peers[address]; err != nil {
			problems = append(problems, fmt.Errorf("peer %s cannot be queried: %w", address, err))
		} else {
			line("Peer", address+" answers")
		}
	}
	return errors.Join(problems...)
}
