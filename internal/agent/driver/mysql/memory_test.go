package mysql

import (
	"fmt"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

func TestANewDriverKnowsWhatThePreviousOneKnew(t *testing.T) {
	now := time.Now()
	first := &mysql{component: component{"a:1", []string{"b:1"}}, activity: activityReader{startID: "7", lastDump: 42}}
	first.relatives.Store(&relatives{Sources: []string{"s"}})
	first.roster.Store(&roster{"u2": {"m2", testTime}})
	first.attendance.Store(&attendance{StartID: "7", In: true})
	first.history = history{hadReplicas: now, siblings: siblings{"1", map[string]sibling{
		"2": {member: member{ID: "2"}, received: now}, "3": {member: member{ID: "3"}, received: now.Add(-time.Minute)},
		"4": {member: member{ID: "4"}, received: now.Add(-2 * replicaMemoryTTL)}}}}
	var f driver.Facts
	f.Remember(first.memory(now))
	opened, err := open(driver.Config{Memory: func() string { return f.Memory }})
	if err != nil {
		t.Fatal(err)
	}
	m := opened.(*mysql)
	got := fmt.Sprint(len(m.history.siblings.recent("1", now).expected(nil)), m.history.hadReplicas.Before(now), m.component, m.activity.lastDump, m.relatives.Load().Sources, *m.attendance.Load())
	if want := "2 false {a:1 [b:1]} 42 [s] {7 true }"; got != want {
		t.Errorf("want %s; got %s from %s", want, got, f.Memory)
	}
}
