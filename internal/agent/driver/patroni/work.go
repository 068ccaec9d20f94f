package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// work holds the answers about other work, such as backups, and about logical slots that Patroni's API does not have.
type work struct {
	pg.Activity
	// BySQL is false if the login is missing or has failed. Activity then has only the slots or the delay from the server's files.
	BySQL   bool
	Refused string // why PostgreSQL has refused the login
	Stale   bool   // true if the query has failed, and these are the previous answers
	// Copies has the logical slots of each possible successor that runs. Only a leader with logical slots asks.
	Copies map[string][]pg.Slot
	// Unasked names the successors in Copies whose query has failed. A login that fails proves no copy.
	Unasked []string `json:",omitempty"`
	// NoLogin is true if the agent has no login, so that it cannot check any copy.
	NoLogin bool `json:",omitempty"`
}

// workWatch is the state that status checks and hand-overs share.
type workWatch struct {
	mu        sync.Mutex // held during the queries; no other lock of the driver is taken meanwhile
	clients   sync.Map   // the *pg.Client of each address whose last query has succeeded
	consumers pg.Consumers
	last      work
	asked     time.Time
}

// workMaxAge returns how long status checks reuse the result of askWork(). Without a login it has only facts that rarely change.
func (p *patroni) workMaxAge() time.Duration {
	if _, given := p.config.Keys["sql.user"]; given {
		return wire.MaxFactAge
	}
	return 3 * time.Second
}

// askWork returns answers that are at most maxAge old, as long as the server answers.
func (p *patroni) askWork(ctx context.Context, c *cluster, maxAge time.Duration) work {
	// A refused login is repeated slowly, because each try fills the server's log. After another error the last answer stays for a
	// while, so that one slow query does not end the wait for a backup.
	const retryLogin, keepAnswer = 10 * time.Second, 30 * time.Second
	watch := &p.watch
	watch.mu.Lock()
	defer watch.mu.Unlock()
	age := time.Since(watch.asked)
	if age < maxAge || watch.last.Refused != "" && age < retryLogin {
		return watch.last
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	activity, err := p.activity(ctx, p.addressOf(c, c.self))
	w := work{Activity: activity, BySQL: err == nil, NoLogin: errors.Is(err, errNoLogin)}
	switch {
	case err == nil:
		watch.consumers.Mark(&w.Activity, time.Now())
	case pg.RefusesLogin(err):
		w.Refused = err.Error()
	case watch.last.BySQL && age < keepAnswer:
		watch.last.Stale = true
		return watch.last
	}
	switch {
	case c.leader != c.self && !w.BySQL:
		w.Delay = pg.DelayOnDisk(p.postmaster())
	case c.leader != c.self:
	case !w.BySQL:
		w.Slots = pg.SlotsOnDisk(p.postmaster())
	case len(w.Slots) > 0:
		w.Copies, w.Unasked = p.askCopies(ctx, c)
	}
	watch.last, watch.asked = w, time.Now()
	return w
}

func (p *patroni) askCopies(ctx context.Context, c *cluster) (copies map[string][]pg.Slot, unasked []string) {
	members := slices.DeleteFunc(c.successors(c.replicas()), func(m *member) bool { return m.err != nil || !m.status.runs() })
	copies = map[string][]pg.Slot{}
	for i, theirs := range driver.Each(members, func(m *member) *pg.Activity {
		if theirs, err := p.activity(ctx, m.postgresql()); err == nil {
			return &theirs
		}
		return nil
	}) {
		if theirs == nil {
			theirs, unasked = &pg.Activity{}, append(unasked, members[i].Name)
		}
		copies[members[i].Name] = theirs.Slots
	}
	return copies, unasked
}

// activity queries a member's PostgreSQL. It drops the client after an error, so that the next try reads the certificates again.
func (p *patroni) activity(ctx context.Context, address string) (a pg.Activity, err error) {
	kept, _ := p.watch.clients.LoadAndDelete(address)
	client, found := kept.(*pg.Client)
	if !found {
		if client, err = p.newSQL(address); err != nil {
			return a, err
		}
	}
	if a, err = client.Activity(ctx); err != nil {
		client.Close()
		return a, err
	}
	p.watch.clients.Store(address, client)
	return a, nil
}

// requireProgress makes the logical consumers prove that they still confirm changes.
func (w *workWatch) requireProgress() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.consumers.RequireProgress(time.Now())
}

func (w *workWatch) close() {
	for _, client := range w.clients.Range {
		client.(*pg.Client).Close()
	}
}

// report adds the work that a stop or a hand-over of this member would break, and the leader's inactive slots. A promotion breaks a
// base backup of the successor.
func (w work) report(c *cluster, f *driver.Facts) {
	w.Report(f)
	if c.leader != c.self {
		return
	}
	// Patroni keeps inactive copies of the leader's slots on the replicas, so only the leader can tell that a consumer is missing.
	w.ReportInactiveSlots(f, "If patronictl edit-config lists it under slots, remove it there instead.")
	for _, m := range c.successors(c.replicas()) {
		if m.status != nil {
			m.status.reportBackups(f, m.Name)
		}
	}
}

// reportBackups adds the base backups that copy from a member. The name is "" for this node's member.
func (s *status) reportBackups(f *driver.Facts, name string) {
	for _, to := range s.Streams {
		if to.State == "backup" {
			pg.AddBaseBackup(f, to.Name, name)
		}
	}
}

// refuseNew returns an error if there is work of a kind that is not among the accepted work.
func (w work) refuseNew(c *cluster, accepted []record.NodeReason) error {
	if w.Stale {
		return errors.New("PostgreSQL has not answered the query for backups and consumers")
	}
	var f driver.Facts
	c.self.status.reportBackups(&f, "")
	w.report(c, &f)
	for _, found := range f.OtherWork() {
		if !slices.ContainsFunc(accepted, func(old record.NodeReason) bool { return old.Work == found.Work }) {
			return reason.Wrap(found).Consequence(found.Cause)
		}
	}
	return nil
}

// addCaveats reports the slots that a hand-over would lose, and what the driver cannot see without SQL.
func (w work) addCaveats(c *cluster, f *driver.Facts) {
	var risks []string
	if c.leader == c.self && len(c.successors(c.replicas())) > 0 {
		lost, remedy := w.leastLoss(c), "list them under slots in patronictl edit-config, and wait until Patroni has copied them"
		if !w.NoLogin && !w.BySQL || len(w.Unasked) > 0 {
			remedy = "let the login in datastore.sql work on all members, so that the agent sees their slots; if no member has a copy, " + remedy
		}
		pg.AddLostSlots(f, lost, remedy)
		if w.NoLogin && len(lost) == 0 && slices.ContainsFunc(w.Slots, func(s pg.Slot) bool { return s.Lasting }) {
			risks = append(risks, "the agent can check that the next leader has the logical slots only with a login in datastore.sql")
		}
	}
	if w.Refused != "" {
		risks = append(risks, "the agent cannot see dumps and consumers, because PostgreSQL refuses the login in datastore.sql: "+w.Refused)
	}
	if externalClients := c.externalClients(); !w.BySQL && len(externalClients) > 0 {
		risks = append(risks, fmt.Sprintf("these streams belong to no member: %s; a stuck logical consumer would make the shutdown hang, "+
			"and the agent can check for that only with a working login in datastore.sql", machine.Some(externalClients)))
	}
	if len(risks) > 0 {
		f.Mark(record.ObstacleRisk, reason.New(record.ReasonMissingRight, "%s", strings.Join(risks, "; ")).On("datastore.sql"))
	}
}

// externalClients names the clients that stream from this member, and are neither members nor base backups.
func (c *cluster) externalClients() (names []string) {
	members, streams := slices.Concat(c.Members, c.vanished), c.self.status.Streams
	for _, to := range streams {
		known := slices.ContainsFunc(members, func(m *member) bool { return m.Name == to.Name })
		backup := slices.ContainsFunc(streams, func(s stream) bool { return s.Name == to.Name && s.State == "backup" }) // a base backup has a second stream for WAL
		if !known && !backup && to.State != "startup" {
			names = append(names, cmp.Or(to.Name, "a client without a name")+" ("+cmp.Or(to.Host, "local")+")")
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// leftBehind names the slots that a hand-over to m would lose. The slots that should be copied count as copied only if there was nobody
// to ask, because m was down or the agent has no login.
func (w work) leftBehind(c *cluster, m *member) []string {
	return pg.LeftBehind(w.Slots, func(s pg.Slot) bool {
		if copies, asked := w.Copies[m.Name]; asked {
			return slices.ContainsFunc(copies, func(theirs pg.Slot) bool { return theirs.Name == s.Name && theirs.Lasting })
		}
		return (w.NoLogin || w.BySQL) && (s.Failover || c.settings.permanent(s.Name))
	})
}

// leastLoss names the slots that even the best successor lacks.
func (w work) leastLoss(c *cluster) (least []string) {
	for i, m := range c.successors(c.replicas()) {
		if lost := w.leftBehind(c, m); i == 0 || len(lost) < len(least) {
			least = lost
		}
	}
	return least
}

// permanent reports whether Patroni copies a logical slot to the replicas.
func (s settings) permanent(name string) bool {
	slots, _ := s.Slots.(map[string]any)
	slot, _ := slots[name].(map[string]any)
	return isSet(slot["database"]) && isSet(slot["plugin"]) && (s.PostgreSQL.UseSlots == nil || isSet(s.PostgreSQL.UseSlots))
}
