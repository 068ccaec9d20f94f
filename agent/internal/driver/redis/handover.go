package redis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/internal/failpoint"
)

func (r *redis) HandOver(ctx context.Context, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	switch {
	case err != nil:
		return err
	case own.Info.is("cluster_enabled"):
		return r.handOverInCluster(ctx, own)
	case r.sentinel != nil:
		return r.handOverBySentinel(ctx, own, notes)
	}
	return errors.New("without Sentinel or Cluster, clients would not find the new primary")
}

// awaitCandidate waits briefly for a replica to catch up with this primary.
func (r *redis) awaitCandidate(ctx context.Context, own *server, address string) (c candidate) {
	const timeout = 2 * time.Second // short, because a hand-over pauses writes until the replica has caught up
	err := driver.Await(ctx, timeout, func(ctx context.Context) error {
		replica, err := readInfo(ctx, r.servers.Get(address))
		if err != nil {
			return fmt.Errorf("replica %s cannot be asked: %w", address, err)
		}
		c = judgeCandidate(own, replica, address)
		return c.err
	})
	c.err = err
	return c
}

// These notes record a pause of writes, so that Finish can end it.
const (
	notePaused    = "paused"  // the address that Sentinel had for this server
	noteRiskUntil = "wary"    // the time until which the pause may trigger a failover
	noteAsked     = "asked"   // set if the driver may have sent SENTINEL FAILOVER
	noteRunID     = "process" // the run id of the process that is paused
)

// longestPause is the timeout of CLIENT PAUSE. It ends the pause even if the agent has died.
const longestPause = 3 * time.Minute

// handOverBySentinel fails over without losing writes. With SENTINEL FAILOVER alone, the old primary would keep acknowledging writes
// and later drop them. So the driver first pauses writes, and waits until all candidates have caught up. After the failover,
// endPause makes this server a replica before it ends the pause.
func (r *redis) handOverBySentinel(ctx context.Context, own *server, notes driver.Notes) error {
	g, err := r.sentinel.group(ctx)
	if err != nil {
		return err
	}
	if r.find(ctx, []fields{g.Primary}, own) < 0 {
		return fmt.Errorf("the Sentinel does not name this server as the primary, but %s", g.Primary.address())
	}
	candidates, err := g.candidates()
	if err != nil {
		return err
	}
	if err := cmp.Or(g.obstacle(), r.allCaughtUp(ctx, own, candidates)); err != nil {
		return err
	}
	if err := r.mayEndPause(ctx); err != nil {
		return fmt.Errorf("the driver did not pause writes, because it would be unable to resume them; repliagent check prints the rights: %w", err)
	}
	if err := r.saveFile(ctx, notes); err != nil {
		return fmt.Errorf("save the server's file: %w", err)
	}
	downAfter := time.Duration(g.Primary.number("down-after-milliseconds")) * time.Millisecond
	for _, note := range [][2]string{{noteRiskUntil, time.Now().Add(downAfter + 15*time.Second).Format(time.RFC3339)}, {noteRunID, own.Info.text("run_id")}, {notePaused, g.Primary.address()}} {
		if err := notes.Set(note[0], note[1]); err != nil {
			return err
		}
	}
	pausing, cancel := context.WithTimeout(ctx, min(downAfter/2, 5*time.Second)) // after downAfter, Sentinel considers a paused primary down
	defer cancel()
	if err := r.own().Do(pausing, "CLIENT", "PAUSE", longestPause.Milliseconds(), "WRITE").Err(); err != nil {
		return fmt.Errorf("pause writes: %w", err)
	}
	failpoint.Point(failpoint.HandingOver)
	if own, err = readInfo(pausing, r.own()); err == nil {
		err = r.allCaughtUp(pausing, own, candidates)
	}
	if err == nil {
		err = notes.Set(noteAsked, "yes")
	}
	if err != nil {
		return err
	}
	return r.sentinel.failOver(ctx, g)
}

// mayEndPause checks that the driver may run the commands that endPause needs. The REPLICAOF has no effect, because the server
// checks the permission first and then rejects the invalid port.
func (r *redis) mayEndPause(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := r.own().Do(ctx, "REPLICAOF", "localhost", "no-port").Err(); goredis.HasErrorPrefix(err, "NOPERM") || goredis.HasErrorPrefix(err, "unknown command") {
		return err
	}
	return r.own().Do(ctx, "CLIENT", "UNPAUSE").Err()
}

// allCaughtUp returns an error unless every given replica has caught up with this primary. One replica is not enough, because
// Sentinel chooses by priority before it compares offsets.
func (r *redis) allCaughtUp(ctx context.Context, own *server, replicas []fields) error {
	return errors.Join(driver.Each(replicas, func(replica fields) error {
		return r.awaitCandidate(ctx, own, replica.address()).err
	})...)
}

// failOver asks for a failover, and waits until Sentinel names another primary.
func (s *sentinel) failOver(ctx context.Context, g *group) error {
	const timeout = 30 * time.Second
	asking, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	if err := s.client.Do(asking, "SENTINEL", "FAILOVER", g.Primary.text("name")).Err(); err != nil {
		return fmt.Errorf("SENTINEL FAILOVER: %w", err)
	}
	failpoint.Point(failpoint.HandingOver)
	return driver.Await(ctx, timeout, func(ctx context.Context) error {
		named, err := s.named(ctx, g)
		if err == nil && named == g.Primary.address() {
			return errors.New("the Sentinel has promoted no replica; see its log")
		}
		return err
	})
}

// named returns the primary's address that Sentinel gives to clients. The address changes as soon as a replica has been promoted.
func (s *sentinel) named(ctx context.Context, g *group) (string, error) {
	parts, err := s.client.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", g.Primary.text("name")).StringSlice()
	if err != nil || len(parts) != 2 {
		return "", fmt.Errorf("the Sentinel at %s names no primary: %w", s.address, cmp.Or(err, errors.ErrUnsupported))
	}
	return net.JoinHostPort(parts[0], parts[1]), nil
}

// endPause ends the pause of writes. If Sentinel has promoted another server, endPause first makes this server a replica.
func (r *redis) endPause(ctx context.Context, notes driver.Notes) error {
	own, err := readInfo(ctx, r.own())
	if err != nil || own.Info.text("run_id") != notes.Get(noteRunID) {
		// If the server has restarted, there is nothing to do: the restart ended the pause, and Sentinel assigns the server's role.
		return err
	}
	if r.sentinel != nil {
		if err := r.takeRole(ctx, notes); err != nil {
			return fmt.Errorf("writes are paused for a hand-over: %w", err)
		}
	}
	if err := r.own().Do(ctx, "CLIENT", "UNPAUSE").Err(); err != nil {
		return fmt.Errorf("end the pause of writes: %w", err)
	}
	return nil
}

// takeRole makes the paused server a replica if Sentinel has promoted another server. Sentinel cannot do this itself, because the
// pause also blocks Sentinel's commands. takeRole returns an error while the outcome of the failover is still unknown.
func (r *redis) takeRole(ctx context.Context, notes driver.Notes) error {
	riskUntil, _ := time.Parse(time.RFC3339, notes.Get(noteRiskUntil))
	g, err := r.sentinel.group(ctx)
	if err != nil && notes.Get(noteAsked) == "" {
		return nil
	} else if err != nil {
		return err
	}
	named, err := r.sentinel.named(ctx, g)
	switch {
	case err != nil:
		return err
	case named != notes.Get(notePaused):
		if err := follow(ctx, r.own(), named); err != nil {
			return err
		}
		return r.rewriteFile(ctx, notes)
	case g.mayFailOver(riskUntil, time.Now()):
		return errors.New("the Sentinels are failing over")
	}
	return nil
}
