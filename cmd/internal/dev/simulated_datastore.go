package dev

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

// downtime is how long a simulated restart or reboot takes.
const downtime = 4 * time.Second

// datastore is a simulated cluster that exists only in memory, and holds no data. Each member has a role and a version, and may
// need a restart or a reboot. The built-in actions change this state.
type datastore struct {
	name, driver, env string
	setting           string    // the name of its only setting
	lists             time.Time // when its machines got their package lists
	members           []*member
	shards            []*shard
	holdsMB           int  // how much data each member pretends to hold; if it is not 0, the members have config files
	failsOver         bool // if true, its primary crashes once, so that its history shows a failover

	mu sync.Mutex // guards the mutable fields of members and shards
}

type shard struct {
	id      string
	primary *member
	copies  []*member // includes the primary
	needs   int       // minimum number of healthy copies; 0 selects the default
}

type member struct {
	*datastore
	id, zone string
	file     string // the path of its config file, or ""
	reboots  chan struct{}

	version                   string
	unhealthy                 string  // why the member is unhealthy; cleared by a restart
	behind                    float64 // replication lag in seconds; cleared by a restart
	needsRestart, needsReboot string
	started                   time.Time // in the future while the member is down
	booted                    time.Time
	updates                   int // the number of pending updates
	// The fields running and configured hold the value of the datastore's only setting, now and after the next restart.
	running, configured string
}

// agent returns the configuration of the member's agent.
func (m *member) agent(data string) agent.Config {
	nothing := func(context.Context, *agent.Call) error { return nil }
	c := agent.Config{
		NodeID: m.id, ClusterID: m.name, DataDir: filepath.Join(data, "agents", m.id), NoMachine: true,
		Attributes: map[string]any{"zone": m.zone}, Probe: m.probe, ProbeInterval: time.Second,
		Predict: m.predict, Settings: m.settings,
		Builtins: map[string]agent.Builtin{
			record.ActionHandOver:       {Effect: record.EffectNone, Run: m.handOver},
			record.ActionLeave:          {Effect: record.EffectStop, Run: m.handOver},
			record.ActionRejoin:         {Effect: record.EffectNone, Run: nothing},
			record.ActionRestart:        {Effect: record.EffectRestart, Run: m.restart},
			record.ActionReboot:         {Effect: record.EffectReboot, Run: m.reboot},
			record.ActionPrepareUpgrade: {Effect: record.EffectNone, Run: m.prepareUpgrade},
			record.ActionUpgrade:        {Effect: record.EffectRestart, Run: m.upgrade},
			record.ActionPreparePatch:   {Effect: record.EffectNone, Run: m.preparePatch},
			record.ActionPatch:          {Effect: record.EffectNone, Run: m.patch},
		},
	}
	return c
}

func (m *member) down() bool { return time.Now().Before(m.started) }

func (m *member) probe(context.Context) (agent.Info, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	upkeep := &record.Upkeep{Driver: m.driver, MemberID: m.id, NeedsRestart: m.needsRestart, NeedsReboot: m.needsReboot,
		StoreStartTS: new(m.started), BootTS: new(m.booted)} // without these times, an empty Needs field means "unknown"
	upkeep.Updates = &record.Updates{Count: new(m.updates), ListsTS: &m.lists}
	upkeep.Product = "simulated " + products[m.driver] + " " + m.version
	if m.down() {
		return agent.Info{Status: wire.StatusUnavailable, Reason: "it is starting", Upkeep: upkeep}, nil
	}
	info := agent.Info{Status: wire.StatusHealthy, StoreID: m.id, StoreVersion: m.version, StartID: fmt.Sprint(m.started.Unix()), Upkeep: upkeep}
	if m.file != "" {
		upkeep.NextStart = &record.NextStart{Harms: m.readFile()}
	}
	if m.unhealthy != "" {
		info.Status, info.Reason = wire.StatusUnhealthy, m.unhealthy
	}
	for _, s := range m.shards {
		switch {
		case s.primary == m:
			info.Shards = append(info.Shards, agent.Shard{ID: s.id, Role: record.RolePrimary, MinHealthyCopies: s.needs})
			upkeep.Switchover = &record.Switchover{}
			if m.holdsMB > 0 {
				upkeep.Writes = &record.WritesReport{State: record.WritesUp}
			}
		case slices.Contains(s.copies, m):
			lag := &agent.Lag{Value: m.behind + float64(rand.IntN(4))/10, Unit: "seconds"}
			info.Shards = append(info.Shards, agent.Shard{ID: s.id, Role: "SECONDARY", Lag: lag, MinHealthyCopies: s.needs})
		}
	}
	return info, nil
}

func (m *member) settings(context.Context) record.Settings {
	m.mu.Lock()
	defer m.mu.Unlock()
	return record.Settings{Values: map[string]string{m.setting: m.running}}
}

func (m *member) predict(context.Context) *record.StartReport {
	m.mu.Lock()
	defer m.mu.Unlock()
	report := &record.StartReport{Harms: m.readFile()}
	if m.running != m.configured {
		report.Changes = []record.SettingChange{{Name: m.setting, Before: m.running, After: m.configured}}
	}
	return report
}

// crash takes the primary of the first shard down for a while, and promotes the next copy.
func (d *datastore) crash() {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := d.shards[0]
	s.primary.started = time.Now().Add(downtime)
	s.primary = s.copies[(slices.Index(s.copies, s.primary)+1)%len(s.copies)]
}

// handOver moves each of the member's primary roles to a healthy copy of the shard.
func (m *member) handOver(_ context.Context, call *agent.Call) error {
	var args struct{ To string }
	_ = json.Unmarshal(call.Args(), &args) // only a switchover has this argument
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.refuseBadStart(call); err != nil {
		return err
	}
	for _, s := range m.shards {
		if s.primary != m || args.To == m.id {
			continue
		}
		next := slices.IndexFunc(s.copies, func(c *member) bool {
			return c != m && !c.down() && c.unhealthy == "" && c.behind == 0 && (args.To == "" || args.To == c.id)
		})
		if next < 0 {
			return fmt.Errorf("no copy of shard %s can take over", s.id)
		}
		s.primary = s.copies[next]
		call.Say("simulated: %s is now the primary of %s", s.primary.id, s.id)
	}
	return nil
}

// stop hands over the member's roles, marks the member as down for a while, and calls change() with the lock held.
func (m *member) stop(ctx context.Context, call *agent.Call, change func()) error {
	if err := m.handOver(ctx, call); err != nil {
		return err
	}
	call.Say("simulated: stopping %s", m.id)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.started, m.needsRestart, m.unhealthy, m.behind = time.Now().Add(downtime), "", "", 0
	m.running = m.configured
	change()
	return nil
}

// cycle stops the member, and waits until it is up again.
func (m *member) cycle(ctx context.Context, call *agent.Call, change func()) error {
	if err := m.stop(ctx, call, change); err != nil {
		return err
	}
	if !retry.Sleep(ctx, downtime) {
		return ctx.Err()
	}
	call.Say("simulated: %s is back", m.id)
	return nil
}

func (m *member) restart(ctx context.Context, call *agent.Call) error {
	return m.cycle(ctx, call, func() {})
}

// reboot simulates a reboot in which the agent stops before it can report the action's result.
func (m *member) reboot(ctx context.Context, call *agent.Call) error {
	if err := m.stop(ctx, call, func() { m.needsReboot, m.booted = "", time.Now() }); err != nil {
		return err
	}
	m.reboots <- struct{}{} // never blocks, because the previous reboot ended only after its signal was received
	<-call.Closing()
	return nil
}

// wanted returns the target version of an upgrade.
func (m *member) wanted(call *agent.Call) string {
	var args struct{ Version string }
	_ = json.Unmarshal(call.Args(), &args) // missing arguments select the newest version
	return cmp.Or(args.Version, newest[m.driver])
}

func (m *member) prepareUpgrade(_ context.Context, call *agent.Call) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return call.SetPayload(map[string]any{"needed": m.version != m.wanted(call), "versions": map[string]string{m.driver: m.wanted(call)}})
}

func (m *member) upgrade(ctx context.Context, call *agent.Call) error {
	return m.cycle(ctx, call, func() { m.version = m.wanted(call) })
}

func (m *member) preparePatch(_ context.Context, call *agent.Call) error {
	return call.SetPayload(map[string]any{"needed": true})
}

func (m *member) patch(context.Context, *agent.Call) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updates = 0
	return nil
}
