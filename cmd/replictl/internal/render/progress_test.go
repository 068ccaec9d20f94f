package render

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// logOfBatch returns the log of a batch whose nodes hand over and restart. The first reads of their records fail.
func logOfBatch(size, failedReads int) (log string, reads int) {
	at := func(second int) time.Time { return time.Date(2027, 1, 1, 0, 0, second, 0, time.UTC) }
	var out strings.Builder
	run := &record.Run{}
	p := NewProgress(&out, run, false, func(string) (record.RunNode, error) {
		if reads++; reads <= failedReads {
			return record.RunNode{}, errors.New("no answer")
		}
		return record.RunNode{Actions: []record.Action{
			{ID: "of an earlier batch", Kind: record.ActionReboot, StartTS: at(0)},
			{ID: "1", Kind: record.ActionHandOver, State: record.ActionDone, StartTS: at(1), FinishTS: new(at(2)), HandOver: &record.HandOver{To: "db-2", PauseMS: new(int64(2000))}},
			{ID: "2", Kind: record.ActionRestart, StartTS: at(3)},
		}}, nil
	})
	var nodes []any
	for i := range size {
		nodes = append(nodes, fmt.Sprint("db-", i+1))
	}
	p.Print(record.Event{TS: at(1), Type: record.EventBatchStarted, Data: record.Document{"nodes": nodes}})
	p.PrintChanges(run, at(3))
	p.Print(record.Event{TS: at(4), Type: record.EventBatchChecking})
	for _, node := range Names(nodes) {
		p.Print(record.Event{TS: at(5), Type: record.EventNodeState, Node: node, Data: record.Document{"state": "DONE"}})
	}
	p.Print(record.Event{TS: at(5), Type: record.EventBatchFinished})
	p.Flush()
	return out.String(), reads
}

func TestALogHasOneLineForEachThingThatHappensEvenIfAReadFails(t *testing.T) {
	const want = `2027-01-01T00:00:01Z  db-1: handing over
2027-01-01T00:00:02Z  db-1: handed over to db-2; writes paused for about 2s
2027-01-01T00:00:03Z  db-1: restarting
2027-01-01T00:00:05Z  db-1: DONE
`
	for failedReads := range 2 {
		if got, _ := logOfBatch(1, failedReads); got != want {
			t.Errorf("after %d failed reads, want\n%sgot\n%s", failedReads, want, got)
		}
	}
}

func TestALargeBatchTakesTwoLinesAndNoRequests(t *testing.T) {
	if got, reads := logOfBatch(1000, 0); strings.Count(got, "\n") != 2 || reads > 0 {
		t.Errorf("want two lines and no reads; got %d reads and\n%s", reads, got)
	}
}

func TestThePauseOfAHandOverGetsItsOwnLineOnlyIfItLasts(t *testing.T) {
	var out strings.Builder
	run := &record.Run{State: record.RunRunning, Writes: &record.RunWrites{Shards: []record.ShardWrites{{State: record.WritesDown}}}}
	p := NewProgress(&out, run, false, func(string) (record.RunNode, error) {
		return record.RunNode{Actions: []record.Action{{Kind: record.ActionHandOver, HandOver: &record.HandOver{}}}}, nil
	})
	p.Print(record.Event{Type: record.EventBatchStarted, Data: record.Document{"nodes": []any{"db-1"}}})
	begin := time.Now()
	for _, after := range []time.Duration{0, time.Second, quietFor} {
		p.PrintChanges(run, begin.Add(after))
		if strings.Contains(out.String(), "writes are down") != (after == quietFor) {
			t.Errorf("after %s, got\n%s", after, &out)
		}
	}
}
