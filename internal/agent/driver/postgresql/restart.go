package postgresql

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// This file checks what a restart does to replication. Package pg compares the server with its own files.

func (p *postgresql) Predict(ctx context.Context, restart driver.Restart) (driver.Prediction, error) {
	own, err := readServer(ctx, p.own())
	if err != nil {
		return driver.Prediction{}, err
	}
	files, err := p.own().Inspect(ctx, restart.Facts.PID)
	if err != nil {
		return driver.Prediction{}, err
	}
	p.lines.Mark(files)
	next := files.PredictAfter(pg.Manager{}, restart.Seen)
	if process, err := p.config.Process(ctx, restart.Facts.PID); err == nil {
		next.Needs = []needs.List{next.ListNeeds(process, own.Standby)}
	} else {
		next.AddNotChecked(err.Error())
	}
	slots, _ := next.Slots()
	next.JudgeSlots(slots, next.SlotSettings())
	if !restart.HandsOver {
		next.JudgeSenders(len(own.standbys()))
		judgeStandbys(next, own, restart.Facts)
	}
	next.JudgeRole(own.Standby || restart.HandsOver)
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if own.Standby {
		primary := p.askPrimary(ctx, own)
		next.JudgeAsStandby(primary)
		p.checkSource(ctx, next, own, primary)
		p.checkOwnLogin(ctx, next, own, restart.Facts.PID)
	} else if slices.ContainsFunc(next.Limits, func(l record.ReplicaLimit) bool { return l.Before != l.After }) {
		next.JudgeAsPrimary(p.askStandbys(ctx, own), restart.HandsOver)
	}
	return next.Prediction, nil
}

// judgeStandbys finds the changes that do not fit the standbys of a server that keeps its role.
func judgeStandbys(next *pg.Prediction, own *server, f driver.Facts) {
	if len(own.standbys()) > 0 {
		next.JudgeAgreements(f, driver.Agreement{Kind: record.HarmAgainstMembers, Settings: []string{"port"}, Effect: "its standbys and the agent would not find it",
			Way: "to move the server, hold it, and change primary_conninfo on its standbys too"})
	}
	const setting = "synchronous_standby_names"
	names, changes := next.Next(setting)
	commits, _ := next.Next("synchronous_commit")
	if needed := parseStandbyNames(names).needed; changes && !own.Standby && pg.WaitsForStandbys(commits) && needed > len(own.Senders) && needed > own.synchronous().needed {
		next.Harm(record.HarmStopsWrites, setting, fmt.Sprintf("Its commits would hang, because the number of standbys that %s demands is %d, and it has %d.",
			setting, needed, len(own.Senders)), "Correct "+next.Place(setting)+", or connect the standbys first.")
	}
}

// checkOwnLogin finds out whether a standby that streams could log in again. If it does not stream, a restart makes nothing worse.
func (p *postgresql) checkOwnLogin(ctx context.Context, next *pg.Prediction, own *server, pid int) {
	if own.Receiver == nil || len(next.Harms) > 0 || len(own.upstreams()) != 1 {
		return
	}
	upstream := own.upstreams()[0]
	conninfo, _ := next.Next("primary_conninfo")
	tried, refused := p.tryOwnLogin(ctx, pid, cmp.Or(conninfo, own.Settings["primary_conninfo"]), upstream)
	if tried {
		next.ReplicationLoginSentTo = []string{upstream}
	}
	if refused {
		next.Harm(record.HarmCannotFollow, "primary_conninfo", "It could not connect again, because "+upstream+" now refuses its login.", record.AsSentence(repairLogin))
	}
}

// askPeers describes the servers at these addresses. A server that does not answer has only a name.
func (p *postgresql) askPeers(ctx context.Context, addresses ...string) []pg.Peer {
	return driver.Each(addresses, func(address string) pg.Peer {
		peer, _ := p.servers.Get(address).Peer(ctx)
		return peer
	})
}

// askPrimary describes the primary of a standby. It returns the zero value if the primary cannot be found.
func (p *postgresql) askPrimary(ctx context.Context, own *server) pg.Peer {
	chain, err := p.chainAbove(ctx, own)
	if err != nil {
		return pg.Peer{}
	}
	return p.askPeers(ctx, chain[len(chain)-1].Address)[0]
}

// askStandbys describes the standbys of a primary, including those without an agent.
func (p *postgresql) askStandbys(ctx context.Context, own *server) []pg.Peer {
	standbys := slices.DeleteFunc(p.askPeers(ctx, p.members(own)...), func(peer pg.Peer) bool {
		return peer.System != "" && (peer.System != own.System || !peer.Standby)
	})
	if len(standbys) < len(own.standbys()) {
		standbys = append(standbys, pg.Peer{Name: "every standby; list the members in datastore.options.peers"})
	}
	return standbys
}

// source is where a standby would stream from after a restart.
type source struct {
	servers []pg.Peer // the servers in primary_conninfo
	// removed is true if neither primary_conninfo nor restore_command is left.
	removed, edited  bool
	slot             string
	place, slotPlace string // where primary_conninfo and primary_slot_name are set
}

func (p *postgresql) checkSource(ctx context.Context, next *pg.Prediction, own *server, primary pg.Peer) {
	text, edited := next.Next("primary_conninfo")
	slot, otherSlot := next.Next("primary_slot_name")
	if restores, _ := next.Next("restore_command"); edited || otherSlot {
		judgeSource(next, own, primary, source{servers: p.askPeers(ctx, parseConninfo(text).addresses...), removed: edited && text+restores == "",
			edited: edited, slot: slot, place: next.Place("primary_conninfo"), slotPlace: next.Place("primary_slot_name")})
	}
}

// judgeSource judges a standby whose primary_conninfo or slot changes. It names only servers that have answered, because a
// malformed connection string can have a piece of the password in place of a host.
func judgeSource(next *pg.Prediction, own *server, primary pg.Peer, s source) {
	all := func(is func(pg.Peer) bool) bool {
		return len(s.servers) > 0 && !slices.ContainsFunc(s.servers, func(peer pg.Peer) bool { return peer.System == "" || !is(peer) })
	}
	answers := func(peer pg.Peer) bool { return peer.System != "" }
	advice := "Point primary_conninfo at " + cmp.Or(primary.Name, "the primary") + " in " + s.place + "."
	switch {
	case s.removed:
		next.Harm(record.HarmCannotFollow, "primary_conninfo", "It would start without primary_conninfo.", advice)
	case all(func(peer pg.Peer) bool { return peer.System != own.System }):
		next.Harm(record.HarmForeignSource, "primary_conninfo", "Its primary_conninfo would name "+s.servers[0].Name+", which has another database.", advice)
	case all(func(peer pg.Peer) bool { return peer.Started == own.Started }):
		next.Harm(record.HarmCannotFollow, "primary_conninfo", "Its primary_conninfo would name the standby itself.", advice)
	case own.Receiver != nil && primary.System != "" && all(func(peer pg.Peer) bool { return !peer.Standby && peer.Started != primary.Started }):
		next.Harm(record.HarmForeignSource, "primary_conninfo", "Its primary_conninfo would name "+s.servers[0].Name+", which is a second primary.", advice)
	case s.slot != "" && all(func(peer pg.Peer) bool { return !slices.Contains(peer.Slots, s.slot) }):
		next.Harm(record.HarmCannotFollow, "primary_slot_name", "Its primary_slot_name would name a slot that "+s.servers[0].Name+" does not have.",
			"Create the slot, or correct "+s.slotPlace+".")
	case s.edited || !all(answers):
		next.AddNotChecked("the agent cannot test the primary_conninfo in " + s.place)
		if !all(answers) {
			next.Undecided = append(next.Undecided, record.HarmCannotFollow, record.HarmForeignSource)
		}
	}
}

// awaitLoweredLimits waits until a standby that lowers a limit has replayed the primary's last start. In doubt, it does not wait.
func (p *postgresql) awaitLoweredLimits(ctx context.Context, own *server) error {
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if files, _ := p.own().Inspect(asking, 0); files == nil || !files.Predict(pg.Manager{}).LowersLimit() {
		return nil
	}
	chain, _ := p.chainAbove(asking, own)
	if len(chain) == 0 {
		return nil
	}
	primary := chain[len(chain)-1]
	started, _ := strconv.ParseFloat(primary.Started, 64)
	// A delayed standby may never catch up, so a commit from after the start counts too. Both times come from the primary's clock.
	query := fmt.Sprintf("SELECT pg_last_wal_replay_lsn() - '0/0' >= %d OR extract(epoch FROM pg_last_xact_replay_timestamp()) > %f", primary.Flushed, started)
	return pg.AwaitReplay(ctx, func(ctx context.Context) bool {
		answer, _ := p.own().Run(ctx, query)
		return string(answer) == "t"
	})
}

func (p *postgresql) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	own, err := readServer(ctx, p.own())
	if pg.WithCode(err, pg.CannotConnectNow) != nil {
		err = driver.ErrLoading
	}
	if err != nil {
		return driver.Snapshot{}, err
	}
	peerCtx, cancel := driver.PeerContext(ctx)
	defer cancel()
	snapshot, err := p.own().Snapshot(ctx, nil, func() []pg.Peer { return p.askStandbys(peerCtx, own) })
	if err == nil && own.Standby {
		sources := p.askPeers(peerCtx, own.upstreams()...)
		if len(sources) > 0 && !slices.ContainsFunc(sources, func(peer pg.Peer) bool { return peer.System == "" || peer.System == own.System }) {
			snapshot.Facts[pg.FactForeign] = sources[0].Name
		}
	}
	return snapshot, err
}

func (p *postgresql) Review(before, after driver.Snapshot) []record.Harm {
	return pg.Review(before, after)
}
