package redis

import (
	"context"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// judgePrimary judges a primary as in plain replication. Sentinel and Cluster know more about its replicas, and correct its duty.
func (s *server) judgePrimary(f *driver.Facts) {
	f.Duty, f.Loss = driver.Alone, s.loss()
	if len(s.replicas()) > 0 || s.is("repl_backlog_active") { // the backlog outlasts the last replica, by default for an hour
		f.Duty = driver.CannotHandOver
	}
	for _, replica := range s.replicas() {
		if replica["state"] != "online" {
			f.MarkUnsafe("replica %s is copying all data from it", replica.address())
		}
	}
	if state := s.text("master_failover_state"); state != "" && state != "no-failover" {
		f.MarkUnsafe("somebody's FAILOVER is under way")
	}
}

// judgeReplica measures how far a replica is behind. It returns its primary, or nil if that cannot be asked.
func (r *redis) judgeReplica(ctx context.Context, own *server, f *driver.Facts) *server {
	f.Attributes["primary"], f.Attributes["priority"] = own.upstream(), own.number("slave_priority")
	asked := time.Now()
	primary, err := r.primaryOf(ctx, own)
	switch {
	case err != nil:
		f.Degrade(wire.StatusUnhealthy, "%s", err)
		f.MarkUnsafe("its primary does not answer, so it may have writes that no other server has")
		return nil
	case own.is("master_sync_in_progress"):
		f.Degrade(wire.StatusJoining, "it is copying all data from %s", own.upstream())
		return primary
	case own.text("master_link_status") != "up":
		f.Degrade(wire.StatusUnhealthy, "it is not connected to its primary %s", own.upstream())
		return primary
	}
	history := primary.text("master_replid")
	lag, behind, err := r.trail.Measure(ctx, r.config.MaxLag, driver.Measurement[int64]{
		History: history, Position: primary.number("master_repl_offset"), Asked: asked,
		Applied: func(ctx context.Context) (func(int64) bool, error) {
			now, err := readInfo(ctx, r.own())
			return func(offset int64) bool {
				return now.text("master_replid") == history && now.number("slave_repl_offset") >= offset
			}, err
		}})
	if err != nil {
		behind = "its lag cannot be measured: " + err.Error()
	}
	f.Shards[0].Lag = lag
	if behind != "" {
		f.Degrade(wire.StatusUnhealthy, "%s", behind)
	}
	return primary
}

// primaryOf asks the primary of a replica. Replicas of replicas have the offsets of the first server.
func (r *redis) primaryOf(ctx context.Context, replica *server) (*server, error) {
	const longestChain = 4
	for range longestChain {
		upstream, err := readServer(ctx, r.servers.Get(replica.upstream()))
		if err != nil {
			return nil, fmt.Errorf("its primary %s cannot be asked: %w", replica.upstream(), err)
		}
		if upstream.isPrimary() {
			return upstream, nil
		}
		replica = upstream
	}
	return nil, fmt.Errorf("none of the %d servers above it is a primary", longestChain)
}

// judgeSpare judges whether a primary can spare one of its healthy replicas. Missing is how many more it should have, as far as that is known.
func (s *server) judgeSpare(f *driver.Facts, missing int, maxLag time.Duration) {
	others, unwell := -1, 0
	for _, replica := range s.replicas() {
		if replica["state"] == "online" && replica.number("lag") <= max(1, int64(maxLag.Seconds())) {
			others++
		} else {
			unwell++
		}
	}
	others, missing = max(others, 0), max(missing, unwell)
	needed := int(s.settings.number("min-replicas-to-write"))
	switch {
	case missing > 0 && others < max(needed, 1):
		f.MarkUnsafe("its primary needs it: of its other replicas %d are well, and %d are down or behind", others, missing)
	case others < needed:
		f.Downtime = fmt.Sprintf("its primary has min-replicas-to-write %d, and refuses writes without it", needed)
	}
}

// candidate is a replica that may become the primary.
type candidate struct {
	address  string
	priority int64
	offset   int64
}

// fit returns a replica as a candidate, or why it is none now.
func (r *redis) fit(ctx context.Context, own *server, address string) (c candidate, err error) {
	const patience = 2 * time.Second // it has to be this close, because writes pause until it has all
	err = driver.Await(ctx, patience, func(ctx context.Context) error {
		theirs, err := readInfo(ctx, r.servers.Get(address))
		switch {
		case err != nil:
			return fmt.Errorf("replica %s cannot be asked: %w", address, err)
		case theirs.isPrimary() || theirs.text("master_link_status") != "up" || theirs.text("master_replid") != own.text("master_replid"):
			return fmt.Errorf("replica %s is not connected", address)
		case theirs.number("slave_repl_offset") < own.number("master_repl_offset"):
			return fmt.Errorf("replica %s is behind", address)
		}
		c = candidate{address, theirs.number("slave_priority"), theirs.number("slave_repl_offset")}
		return nil
	})
	return c, err
}

// identify names the datastore of a server. Primary may be nil. Cluster and Sentinel know the members better, and correct them.
func (r *redis) identify(own, primary *server, f *driver.Facts) {
	product := "Redis"
	if own.text("valkey_version") != "" {
		product = "Valkey"
	}
	switch {
	case own.is("cluster_enabled"):
		f.SetProduct(product, driver.Release(f.StoreVersion), "Cluster")
		return
	case r.sentinel != nil || own.watched:
		f.SetProduct(product, driver.Release(f.StoreVersion), "with Sentinel")
	default:
		f.SetProduct(product, driver.Release(f.StoreVersion))
	}
	if primary == nil || len(primary.replicas()) == 0 { // a primary gets a new id with its first replica
		return
	}
	for _, name := range []string{"master_replid", "master_replid2"} { // the second is the one before a failover
		if id := primary.text(name); strings.Trim(id, "0") != "" {
			f.Marks = append(f.Marks, short(id))
		}
	}
	f.Members = []record.Member{{ID: driver.PrimaryID, Address: primary.askedAt}}
	if own.isPrimary() {
		f.MemberID = driver.PrimaryID
	}
	_, port, _ := net.SplitHostPort(r.config.Address)
	for _, replica := range primary.replicas() {
		f.Members = append(f.Members, record.Member{ID: replica.address()})
		if !own.isPrimary() && (replica["port"] == port || replica["port"] == own.text("tcp_port")) && driver.IsLocal(replica["ip"]) {
			f.MemberID = replica.address()
		}
	}
}

// short returns enough of a random id to tell it from all others.
func short(id string) string { return id[:min(len(id), 12)] }
