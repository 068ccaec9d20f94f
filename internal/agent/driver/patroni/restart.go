package patroni

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// This file collects the answers that show what a restart does.

// owned lists the settings that Patroni changes with the roles of the members.
var owned = []string{"primary_conninfo", "primary_slot_name", "synchronous_standby_names", "synchronized_standby_slots", "recovery_target",
	"recovery_target_lsn", "recovery_target_name", "recovery_target_time", "recovery_target_timeline", "recovery_target_xid"}

var errNoLogin error = driver.UnableError("the agent cannot read PostgreSQL's own settings and files; set a PostgreSQL login in datastore.sql")

func sqlConfig(c driver.Config) driver.Config {
	return driver.Config{Login: driver.Login{User: c.Keys["sql.user"], Password: c.Keys["sql.password"]}, Options: map[string]string{"database": c.Keys["sql.database"]}}
}

// newSQL returns a client with the optional login, or errNoLogin.
func (p *patroni) newSQL(address string) (_ *pg.Client, err error) {
	if _, given := p.config.Keys["sql.user"]; !given {
		return nil, errNoLogin
	}
	login := sqlConfig(p.config)
	login.Borrowed, login.Host = p.config.Borrowed, p.config.Host
	if login.Borrowed != nil && driver.Network(address) != "unix" {
		return nil, errNoLogin
	} else if login.Borrowed != nil {
		login.User = login.Borrowed.As.UserName() // a container has its own names
	}
	if login.TLS, err = config.SQLTLS(p.config.Keys).Load(); err != nil {
		return nil, err
	}
	return pg.NewClient(login, address), nil
}

// Certificates includes PostgreSQL's certificate if the optional login uses TLS.
func (p *patroni) Certificates(ctx context.Context) []driver.Presented {
	const sqlPort = "PostgreSQL port"
	ports := p.config.Presented(ctx, "REST API", nil)
	switch secure, err := config.SQLTLS(p.config.Keys).Load(); {
	case err == nil && secure == nil:
		return ports
	case err != nil || p.sqlAddress.Load() == nil:
		return append(ports, driver.Presented{Port: sqlPort})
	default:
		sql := driver.Config{Login: driver.Login{Address: *p.sqlAddress.Load()}, TLS: secure, Host: p.config.Host}
		return append(ports, sql.Presented(ctx, sqlPort, pg.StartTLS)...)
	}
}

// withSQL calls do() with a new client of a member's PostgreSQL.
func (p *patroni) withSQL(c *cluster, m *member, do func(*pg.Client) error) error {
	client, err := p.newSQL(p.addressOf(c, m))
	if errors.Is(err, errNoLogin) {
		return err
	}
	if err == nil {
		defer client.Close()
		err = do(client)
	}
	if err != nil && p.config.Borrowed != nil { // there is no agent's file
		return fmt.Errorf("PostgreSQL cannot be queried at its socket: %w", err)
	} else if err != nil {
		return fmt.Errorf("datastore.sql cannot be used: %w", err)
	}
	return nil
}

// addressOf returns the address of a member's PostgreSQL.
func (p *patroni) addressOf(c *cluster, m *member) string {
	if m == c.self {
		return cmp.Or(p.config.Options["postgresql"], m.postgresql())
	}
	return m.postgresql()
}

func (p *patroni) surveyRunning(ctx context.Context) (*cluster, error) {
	own, err := p.api.ownStatus(ctx)
	switch {
	case err != nil:
		return nil, err
	case own.State == "starting":
		return nil, driver.ErrLoading
	case !own.runs():
		return nil, errors.New("PostgreSQL is not running")
	}
	return p.api.survey(ctx, own, settings{})
}

func (p *patroni) Predict(ctx context.Context, restart driver.Restart) (driver.Prediction, error) {
	c, err := p.surveyRunning(ctx)
	if err != nil {
		return driver.Prediction{}, err
	}
	next, slow := p.predictOwn(ctx, c, restart.Seen)
	next.Needs = p.listNeeds(ctx, next, restart.Facts.PID, !c.self.status.isPrimary())
	switch {
	case !slices.ContainsFunc(next.Limits, func(l record.ReplicaLimit) bool { return l.Before != l.After }):
	case c.self.status.isPrimary():
		next.JudgeAsPrimary(p.askPeers(ctx, c, c.replicas()...), restart.HandsOver)
	case c.checkLeader() == nil:
		next.JudgeAsStandby(p.askPeers(ctx, c, c.leader)[0])
	default:
		next.JudgeAsStandby(pg.Peer{})
	}
	slots, known := next.Slots()
	if !known {
		slots = pg.SavedSlotsOnDisk(p.postmaster())
	}
	next.JudgeSlots(slots, c.settings.slotSettings(c.self.status.Version))
	if restart.HandsOver && slow == nil && c.leader == c.self && c.checkLeader() == nil {
		var successors []driver.Successor
		successors, slow = p.askDuties(ctx, c, c.candidates(p.askWork(ctx, c, p.workMaxAge())), next)
		next.JudgeSuccessors(successors)
	}
	if p.justEdited.Load() {
		next.AddNotChecked(unprocessed)
		next.Covered = nil
	}
	return next.Prediction, slow
}

// predictOwn predicts the settings of this member, with the SQL login if possible. If PostgreSQL is too slow, it returns that error
// beside what the API shows.
func (p *patroni) predictOwn(ctx context.Context, c *cluster, seen driver.Settings) (next *pg.Prediction, slow error) {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	own, wanted := c.self.status, c.settings.limits()
	keeps := own.keepsLimits() && !p.justEdited.Load()
	pid, _ := p.config.Listener(p.addressOf(c, c.self)) // after an error pid is 0, which has no files
	err := p.withSQL(c, c.self, func(client *pg.Client) error {
		s, err := client.Inspect(ctx, pid)
		if err == nil {
			p.lines.Mark(s)
			for _, name := range pg.LimitNames {
				if running, err := strconv.ParseInt(s.Running(name), 10, 64); err == nil && keeps {
					wanted[name] = running
				}
			}
			next = s.PredictAfter(pg.Manager{Name: "Patroni", Limits: wanted, Owned: owned, MayReplaceRules: !c.settings.keepsRules(pg.ReadFile(pid, s.Running("hba_file")))}, seen)
		}
		return err
	})
	if err == nil {
		return next, nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		slow = err
	}
	args, _ := machine.CommandLine(pid)
	running := commandLimits(args, own.Patroni.Scope)
	if running == nil {
		running = p.reportedLimits(c, c.self)
	}
	if keeps {
		maps.Copy(wanted, running)
	}
	next = predictFromAPI(own, running, wanted)
	next.AddNotChecked(err.Error())
	if _, unable := errors.AsType[driver.UnableError](err); !unable {
		next.Undecided = pg.FileHarms()
	}
	return next, slow
}

// reportedLimits returns the running limits of a member that the API proves.
func (p *patroni) reportedLimits(c *cluster, m *member) map[string]int64 {
	if m.status == nil || !m.status.runs() || p.justEdited.Load() {
		return nil
	}
	return m.status.runningLimits(c.settings.limits())
}

// askPeers returns the running limits of other members, by SQL or else from the API.
func (p *patroni) askPeers(ctx context.Context, c *cluster, members ...*member) []pg.Peer {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	return driver.Each(members, func(m *member) (peer pg.Peer) {
		err := p.withSQL(c, m, func(client *pg.Client) (err error) {
			peer, err = client.Peer(ctx)
			return err
		})
		if err != nil {
			peer.Limits = p.reportedLimits(c, m)
		}
		peer.Name = m.Name
		return peer
	})
}

// Prepare lets a replica that lowers a limit catch up. Otherwise Patroni would start the replica with the old limit again. In
// doubt, Prepare does not wait.
func (p *patroni) Prepare(ctx context.Context, _ driver.Notes) error {
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	c, _ := p.surveyRunning(asking)
	if c == nil || !c.self.status.Pending || c.checkLeader() != nil || c.checkFollows(c.self) != nil || c.fromArchive(c.self) {
		return nil
	}
	if next, _ := p.predictOwn(asking, c, nil); !next.LowersLimit() {
		return nil
	}
	return pg.AwaitReplay(ctx, func(ctx context.Context) bool {
		own, err := p.api.ownStatus(ctx)
		return err == nil && own.replayedStart(c.leader.status)
	})
}

func (p *patroni) Snapshot(ctx context.Context) (snapshot driver.Snapshot, err error) {
	c, err := p.surveyRunning(ctx)
	if err != nil {
		return snapshot, err
	}
	err = p.withSQL(c, c.self, func(client *pg.Client) (err error) {
		snapshot, err = client.Snapshot(ctx, owned, func() []pg.Peer { return p.askPeers(ctx, c, c.replicas()...) })
		return err
	})
	return snapshot, err
}

func (p *patroni) Review(before, after driver.Snapshot) []record.Harm {
	return pg.Review(before, after)
}
