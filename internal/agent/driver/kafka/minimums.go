package kafka

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

const (
	minInSyncKey = "min.insync.replicas"
	// topicsPerRequest limits a DescribeConfigs request. A broker needs about 0.1 ms of CPU time per topic.
	topicsPerRequest = 1000
	// maxMinISRAge is the age at which a cached value is read again, even if that takes an extra request.
	maxMinISRAge = 5 * time.Minute
)

// topicKey distinguishes a topic from a deleted topic of the same name.
type topicKey struct {
	name string
	id   [16]byte
}

// minISR is Kafka's answer about the min.insync.replicas of a topic.
type minISR struct {
	value     string
	errorCode int16
	readAt    time.Time
}

// minISRCache caches min.insync.replicas by topic, because a broker needs seconds to describe tens of thousands of topics.
type minISRCache struct {
	mu        sync.Mutex
	topics    map[topicKey]minISR
	changedAt time.Time // when a value was last seen to change
}

// fill sets MinInSync in the broker's own partitions and, where it is known, in the degraded partitions of other brokers. It drops
// the broker's partitions whose topic has just been deleted.
func (m *minISRCache) fill(ctx context.Context, from kmsg.Requestor, a *answers) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.refresh(ctx, from, m.retain(a.Partitions, a.Degraded)); err != nil {
		return err
	}
	for i, p := range a.Degraded {
		count, _ := strconv.Atoi(m.topics[p.topicKey()].value)
		a.Degraded[i].MinInSync = max(count, 0)
	}
	a.Partitions = slices.DeleteFunc(a.Partitions, func(p partition) bool { return m.topics[p.topicKey()].errorCode == kerr.UnknownTopicOrPartition.Code })
	for i, p := range a.Partitions {
		answer := m.topics[p.topicKey()]
		count, err := strconv.Atoi(answer.value)
		switch {
		case answer.readAt.IsZero():
			return fmt.Errorf("the agent is still reading the settings of %d topics", len(m.topics))
		case answer.errorCode != 0:
			return refusal("DescribeConfigs of "+p.Topic, answer.errorCode)
		case err != nil || count < 1:
			return unknownValue{minInSyncKey + " of " + p.Topic, answer.value}
		}
		a.Partitions[i].MinInSync = count
	}
	return nil
}

// retain forgets cached errors, and all topics but those of the partitions. It returns these topics, the least recently read first.
func (m *minISRCache) retain(lists ...[]partition) (topics []topicKey) {
	kept := make(map[topicKey]minISR, len(m.topics))
	for _, p := range slices.Concat(lists...) {
		key := p.topicKey()
		if _, listed := kept[key]; listed {
			continue
		}
		answer := m.topics[key]
		if answer.errorCode != 0 {
			answer = minISR{}
		}
		kept[key], topics = answer, append(topics, key)
	}
	m.topics = kept
	slices.SortStableFunc(topics, func(a, b topicKey) int { return kept[a].readAt.Compare(kept[b].readAt) })
	return topics
}

// refresh always sends one request, for the first topics. It sends more requests for topics that are new or outdated, until half
// of the time is used. One changed value outdates all values, because the cause may be a new default.
func (m *minISRCache) refresh(ctx context.Context, from kmsg.Requestor, topics []topicKey) error {
	budget, cancel := driver.PeerContext(ctx)
	defer cancel()
	now := time.Now()
	current := func(key topicKey) bool {
		readAt := m.topics[key].readAt
		return !readAt.Before(m.changedAt) && now.Sub(readAt) < maxMinISRAge
	}
	for batch := range slices.Chunk(topics, topicsPerRequest) {
		if batch[0] != topics[0] && (current(batch[0]) || budget.Err() != nil) {
			break
		}
		var names []string
		for _, key := range batch {
			names = append(names, key.name)
		}
		values, failed, err := readConfigs(ctx, from, kmsg.ConfigResourceTypeTopic, names, minInSyncKey)
		if err != nil {
			return err
		}
		for _, key := range batch {
			answer := minISR{values[key.name][minInSyncKey], failed[key.name], now}
			if current(key) && answer.errorCode == 0 && answer.value != m.topics[key].value {
				m.changedAt = now
			}
			m.topics[key] = answer
		}
	}
	return nil
}
