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

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/machine"
	"github.com/replicante-io/playbooks/record"
)

// Check prints what the driver sees, whether it reaches its peers, and the rights that it needs. It changes nothing.
// It returns an error if the built-in actions could not work.
func (d *Datastore) Check(ctx context.Context, out io.Writer) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	line := func(name, value string) {
		if value != "" {
			fmt.Fprintf(table, "%s:\t%s\n", name, value)
		}
	}
	seen, err := d.server.look(ctx)
	problems := []error{err}
	line("Driver", d.kind.Name)
	describe(&seen, line)
	line("Allowed", cmp.Or(strings.Join(d.file.Allow, ", "), "nothing; datastore.allow turns the built-in actions on"))
	for _, caveat := range d.caveats(ctx, &seen) {
		if caveat.Code == record.CodeUnsupported {
			problems = append(problems, errors.New(caveat.Message))
		} else {
			line("Caveat", caveat.Code+": "+caveat.Message)
		}
	}
	if d.file.Replace.Restart == "" && !d.file.Allows("restart", "upgrade", "reboot") { // else it is among the caveats
		if why := d.setting.wrongUnit(ctx, &seen); why != "" {
			problems = append(problems, errors.New(why))
		}
	}
	if seen.answers() {
		problems = append(problems, d.checkPeers(ctx, line))
	} else if err == nil && seen.Unsupported == "" {
		problems = append(problems, errors.New("the datastore does not answer: "+seen.Reason))
	}
	if err := table.Flush(); err != nil {
		return err
	}
	if rights := d.Rights(); rights != "" {
		fmt.Fprintf(out, "\nThe least rights that the driver needs:\n\n  %s\n\n", strings.ReplaceAll(rights, "\n", "\n  "))
	}
	return errors.Join(problems...)
}

// CheckReboot returns why the built-in reboot would be refused on this machine, whether or not the file allows it. A holder reboots by itself,
// and the agent reports only the caveats of what it is allowed to do.
func (d *Datastore) CheckReboot(ctx context.Context) error {
	seen, _ := d.server.look(ctx) // a server that does not answer may need the reboot
	file := d.file
	file.Allow = []string{"reboot"}
	var problems []error
	for _, caveat := range (&setting{file: &file, systemd: d.systemd}).caveats(ctx, &seen) {
		problems = append(problems, errors.New(caveat.Message))
	}
	return errors.Join(problems...)
}

func describe(seen *sight, line func(name, value string)) {
	line("Product", seen.Product)
	line("Server", strings.TrimSpace(seen.StoreID+" "+seen.StoreVersion))
	line("Status", strings.TrimSuffix(seen.Status+": "+seen.Reason, ": "))
	line("Role", seen.Role)
	for _, shard := range seen.Shards[:min(len(seen.Shards), 5)] {
		text := strings.TrimSpace(shard.ID + " " + shard.Role)
		if shard.Lag != nil {
			text += fmt.Sprintf(", %v %s behind", shard.Lag.Value, shard.Lag.Unit)
		}
		line("Shard", text)
	}
	for _, name := range slices.Sorted(maps.Keys(seen.Attributes)) {
		line("Attribute", fmt.Sprintf("%s=%v", name, seen.Attributes[name]))
	}
	line("Unsafe to stop", seen.UnsafeToStop)
	facts := new(machine.Watch).Status(seen.PID)
	if seen.PID != 0 {
		line("Process", strings.TrimSpace(fmt.Sprintf("%d %s %s", seen.PID, machine.Name(seen.PID), machine.Service(seen.PID))))
	}
	line("Needs restart", agent.JoinReasons(seen.PendingRestart, facts.Outdated))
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
		return nil, fmt.Errorf("%s cannot be asked for its peers: %w", d.file.Address, err)
	}
	return peers, nil
}

func (d *Datastore) checkPeers(ctx context.Context, line func(name, value string)) error {
	peers, err := d.peers(ctx)
	problems := []error{err}
	for _, address := range slices.Sorted(maps.Keys(peers)) {
		if err := peers[address]; err != nil {
			problems = append(problems, fmt.Errorf("peer %s cannot be asked: %w", address, err))
		} else {
			line("Peer", address+" answers")
		}
	}
	return errors.Join(problems...)
}
