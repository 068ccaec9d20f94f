package redis

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// This file checks that the servers have the version and the commands that a hand-over needs. No check changes a server.

// need is a command that a hand-over sends.
type requiredCommand struct {
	command string
	args    string // arguments with which ACL DRYRUN accepts the command
	// invalid are arguments that the server rejects after it has checked the user's rights. If the command takes no arguments, the
	// server rejects them before that check, and so only shows that it has the command.
	invalid string
	// bySentinel is true if Sentinel sends the command, so that the driver's rights do not matter.
	bySentinel bool
}

var (
	needInfo = requiredCommand{command: "INFO", invalid: "no-section"}

	primaryNeeds = []requiredCommand{
		{command: "CLIENT PAUSE", args: "1 WRITE", invalid: "no-timeout WRITE"},
		{command: "CLIENT UNPAUSE", invalid: "no-argument"},
		{command: "REPLICAOF", args: "localhost 1", invalid: "localhost no-port"},
		{command: "CONFIG REWRITE", invalid: "no-argument"},
	}
	// Sentinel promotes a replica in a transaction, which fails as a whole if one command is unknown.
	successorNeeds = []requiredCommand{
		needInfo,
		{command: "SLAVEOF", args: "localhost 1", bySentinel: true},
		{command: "CONFIG REWRITE", invalid: "no-argument", bySentinel: true},
		{command: "CLIENT KILL", args: "TYPE normal", bySentinel: true},
	}
	clusterSuccessorNeeds = []requiredCommand{needInfo, {command: "CLUSTER FAILOVER", invalid: "no-option"}}
	sentinelNeeds         = []requiredCommand{
		{command: "SENTINEL FAILOVER", args: "name", invalid: noSuchName},
		{command: "SENTINEL GET-MASTER-ADDR-BY-NAME", args: "name", invalid: noSuchName},
	}
)

const noSuchName = "replicante-only-checks-its-rights"

// judge returns why the server would refuse the command, or nil. The answer is from ACL DRYRUN, or from the command itself.
func (n requiredCommand) judge(answer string) error {
	switch name, _, _ := strings.Cut(n.command, " "); {
	case strings.HasPrefix(answer, "ERR unknown command"), strings.HasPrefix(answer, "ERR Command '"):
		return reason.New(record.ReasonUnsupported, "has no command %s, which a hand-over needs", name).On(name).
			Advise("write its new name into datastore.renamed_commands, or enable the command")
	case strings.Contains(answer, "no permissions") && !n.bySentinel:
		return reason.New(record.ReasonMissingRight, "refuses %s (NOPERM), which a hand-over needs", n.command).On(n.command).
			Advise("give the driver's user the right +%s", strings.ToLower(strings.ReplaceAll(n.command, " ", "|")))
	}
	return nil
}

// requirement lists the commands that a hand-over needs from one process.
type requirement struct {
	who    *reason.Reason
	client *goredis.Client
	names  renames
	needs  []requiredCommand
}

// id tells the requirements apart, even those of one process in two roles.
func (d requirement) id() string { return fmt.Sprint(d.client.Options().Addr, d.needs) }

func (r *redis) ofReplica(address string, needs []requiredCommand) requirement {
	return requirement{reason.Errorf("replica %s", reason.Named(address)), r.servers.Get(address), r.names, needs}
}

// finding is the result of checking a requirement.
type finding struct {
	unmet error // nil if nothing is known to be missing
	until time.Time
}

// check prefers ACL DRYRUN. Without the right to that command, it sends invalid commands, which the server counts as errors.
func (d requirement) check(ctx context.Context) finding {
	const whileLacking, usually, withoutDryRun = 2 * time.Second, 10 * time.Second, time.Minute
	validFor := usually
	for _, n := range d.needs {
		var answer string
		var err error
		if validFor == usually {
			command := arguments(n.command + " " + n.args)
			command[0] = d.names.name(command[0].(string))
			answer, err = d.client.Do(ctx, append([]any{"ACL", "DRYRUN", cmp.Or(d.client.Options().Username, "default")}, command...)...).Text()
			if isRefusal(err) && !goredis.HasErrorPrefix(err, "Command '") {
				validFor = withoutDryRun
			}
		}
		if validFor == withoutDryRun {
			err = d.client.Do(ctx, arguments(n.command+" "+n.invalid)...).Err()
		}
		if isRefusal(err) {
			answer = err.Error()
		} else if err != nil {
			break
		}
		if unmet := n.judge(answer); unmet != nil {
			return finding{reason.Errorf("%s %w", d.who, unmet), time.Now().Add(whileLacking)}
		}
	}
	return finding{until: time.Now().Add(validFor)}
}

func arguments(command string) (args []any) {
	for word := range strings.FieldsSeq(command) {
		args = append(args, word)
	}
	return args
}

// findings caches the latest finding about each process.
type findings struct {
	mu     sync.Mutex         // no other lock is taken while mu is held
	latest map[string]finding // by requirement.id
}

// unmet returns the first unmet requirement, or nil.
func (f *findings) unmet(ctx context.Context, requirements []requirement) error {
	f.mu.Lock()
	cached := f.latest
	f.mu.Unlock()
	latest, unmet := map[string]finding{}, error(nil)
	for i, found := range driver.Each(requirements, func(d requirement) finding {
		if known := cached[d.id()]; time.Now().Before(known.until) {
			return known
		}
		return d.check(ctx)
	}) {
		latest[requirements[i].id()], unmet = found, cmp.Or(unmet, found.unmet)
	}
	f.replace(latest)
	return unmet
}

func (f *findings) replace(latest map[string]finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.latest = latest
}

// unmetUnderSentinel returns what this primary, its Sentinel or a possible successor lacks for a hand-over, or nil.
func (r *redis) unmetUnderSentinel(ctx context.Context, own *server, g *group) error {
	if v := own.version(); v.Major > 0 && v.Major < 7 {
		return reason.New(record.ReasonUnsupported, "a hand-over under Sentinel needs Redis 7.0 or newer, and this server has %d.%d", v.Major, v.Minor).
			On("version").Advise("name an action in replace.hand_over")
	}
	requirements := []requirement{
		{reason.Text("this server"), r.own(), r.names, primaryNeeds},
		{reason.Errorf("the Sentinel at %s", r.sentinel.address), r.sentinel.client, nil, sentinelNeeds},
	}
	for _, replica := range slices.DeleteFunc(g.promotable(), isDown) {
		requirements = append(requirements, r.ofReplica(replica.address(), successorNeeds))
	}
	return r.findings.unmet(ctx, requirements)
}

// unmetInCluster returns what a possible successor of this primary lacks for a hand-over, or nil.
func (r *redis) unmetInCluster(ctx context.Context, c *cluster) error {
	var requirements []requirement
	for _, m := range c.promotable() {
		if !m.down() && c.Priorities[m.address] != "0" {
			requirements = append(requirements, r.ofReplica(m.address, clusterSuccessorNeeds))
		}
	}
	return r.findings.unmet(ctx, requirements)
}

// unmet returns what is missing for the hand-over of the primary that gave these answers, or nil.
func (r *redis) unmet(ctx context.Context, a *answers) error {
	ctx, cancel := briefContext(ctx)
	defer cancel()
	switch {
	case a.Cluster != nil:
		return r.unmetInCluster(ctx, a.Cluster)
	case a.Sentinel != nil && a.Sentinel.Group != nil:
		return r.unmetUnderSentinel(ctx, a.Own, a.Sentinel.Group)
	}
	return nil
}
