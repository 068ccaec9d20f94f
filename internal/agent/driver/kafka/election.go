package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

// noteBy is the time at which Finish gives up.
const noteBy = "elect_by"

// Prepare gives the next start its own deadline, in case the election after an earlier start is still pending.
func (k *kafka) Prepare(_ context.Context, notes driver.Notes) error { return notes.Set(noteBy, "") }

// Finish waits until the broker is in sync in all its partitions, and then runs a preferred leader election for the broker. Other
// brokers lead the partitions meanwhile, so a pending election is harmless. After half an hour Finish gives up with a warning,
// so that a refused election does not keep a working broker unhealthy.
func (k *kafka) Finish(ctx context.Context, notes driver.Notes) error {
	const timeout = 30 * time.Minute
	by, err := time.Parse(time.RFC3339, notes.Get(noteBy))
	if err != nil {
		by = time.Now().Add(timeout)
		if err := notes.Set(noteBy, by.Format(time.RFC3339)); err != nil {
			return err
		}
	}
	n, err := k.identify(ctx)
	if err == nil && n.Broker {
		err = k.elect(ctx, n.ID)
	}
	switch {
	case err == nil:
		return nil
	case time.Now().After(by):
		return driver.Warn(notes, reason.Errorf("the broker has not regained the leadership of its partitions after %s: %w", timeout, err).
			Advise("run a preferred election once it is in sync"))
	}
	return driver.Harmless(fmt.Errorf("the broker has not yet regained the leadership of its partitions: %w", err))
}

// elect requests the preferred leader elections that the broker still needs. It returns nil only if no election was needed.
func (k *kafka) elect(ctx context.Context, id int32) error {
	held, _, err := readPartitions(ctx, k.own(), id)
	if err != nil {
		return err
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	if err := k.readReassignments(ctx, held); err != nil {
		return err
	}
	topics, wanted, err := planElections(held, id)
	if err != nil || wanted == 0 { // a request without topics would start elections for all partitions
		return err
	}
	request := kmsg.NewPtrElectLeadersRequest() // the default election type is "preferred"
	request.Topics = topics
	answer, err := request.RequestWith(ctx, k.own())
	if err != nil {
		return err
	}
	codes := []int16{answer.ErrorCode}
	for _, topic := range answer.Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode != kerr.ElectionNotNeeded.Code {
				codes = append(codes, p.ErrorCode)
			}
		}
	}
	if err := refusal("ElectLeaders", codes...); err != nil {
		return err
	}
	return fmt.Errorf("waiting for the result of %d elections", wanted)
}
