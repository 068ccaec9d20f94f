package mongodb

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestWritesAndOtherWorkAreJudgedByTwoStatusChecks(t *testing.T) {
	lock := func(host string) func(*answers) { return func(a *answers) { a.Activity.Locked[host] = true } }
	waiting := func(a *answers) { a.Own.LastWrite.OpTime.Time.I += 100 }
	fiveMembers := func(a *answers) {
		a.addVoters(mongo3)
		a.Activity.Locked["mongo-4:27017"], a.Activity.Locked["mongo-5:27017"] = false, false
	}
	silent := func(a *answers) {
		a.Primary = reply{Error: "no answer in time"}
		delete(a.Activity.Locked, mongo1)
	}
	cutOff := func(a *answers) {
		a.Own.Writable, a.Own.Primary, a.Primary = false, "", reply{}
		for host := range a.Voters {
			a.Voters[host] = reply{Error: "no answer in time"}
		}
	}
	for _, row := range []struct {
		name, recording string
		first, then     func(*answers) // the edit before the first status check, and the further edit before the second
		writes, work    string
	}{
		{"primary", "primary", nil, nil, "up:", ""},
		{"secondary", "secondary", nil, nil, "up:", ""},
		{"standalone", "standalone", nil, nil, "up:", ""},
		{"a lock cannot be ruled out", "primary", func(a *answers) { a.Activity = activity{} }, nil, "", ""},
		{"locked standalone", "standalone", lock(""), nil, "down: …fsyncLock…spoils", "lock: this server"},
		{"secondary of a locked primary", "secondary", lock(mongo1), nil, "down: The primary mongo-1…fsyncLock", "lock: mongo-1"},
		{"locked secondary", "lagging", nil, nil, "up:", "lock: this server"},
		{"one of three is locked", "secondary", lock(mongo3), nil, "up:", "lock: mongo-3…majority writes"},
		{"one of five is locked", "secondary", fiveMembers, lock(mongo3), "up:", ""},
		{"a successor is locked", "primary", fiveMembers, lock(mongo3), "up:", "lock: mongo-3…could elect"},
		{"an unelectable member is locked", "primary", fiveMembers, lock("mongo-5:27017"), "up:", ""},
		{"dump", "primary", func(a *answers) { a.Activity.Operations = []operation{{Program: dumpProgram}} }, nil, "up:", "backup: mongodump"},
		{"donor", "primary", func(a *answers) { a.Activity.Operations = []operation{{Thread: donorThread}} }, nil, "up:", "resharding: a chunk is migrating from"},
		{"backup cursor", "primary", func(a *answers) { a.Activity.Operations = []operation{{Program: "any"}} }, nil, "up:", "backup: a backup cursor"},
		{"stalled", "primary", waiting, lock(mongo3), "down: …w: majority…mongo-3:27017 is locked", "lock:"},
		{"busy", "primary", waiting, func(a *answers) { a.Own.LastWrite.Majority.Time.I++ }, "up:", ""},
		{"far behind at the first sight", "primary", nil, func(a *answers) { a.Own.LastWrite.OpTime.Time.T += 60 }, "", ""},
		{"stepping down", "secondary", nil, func(a *answers) { a.Primary.Hello.Writable = false }, "down: …stepping down", ""},
		{"the primary stops answering", "secondary", nil, silent, "down: …mongo-1:27017 does not answer", ""},
		{"the primary has never answered", "secondary", silent, nil, "", ""},
		{"no member answers", "secondary", nil, func(a *answers) { silent(a); delete(a.Activity.Locked, mongo3) }, "", ""},
		{"the others are down", "no-majority", nil, nil, "down: …needs 2 voters…mongo-1:27017 is down", ""},
		{"a secondary is cut off", "secondary", nil, cutOff, "", ""},
		{"the primary is cut off", "primary", nil, cutOff, "down: …mongo-2:27017 does not answer", ""},
		{"the others know a primary", "secondary", nil, func(a *answers) { a.Own.Primary, a.Primary = "", reply{} }, "", ""},
		{"election", "no-majority", nil, func(a *answers) { a.Voters[mongo3] = reply{Hello: a.Own} }, "down: The set has no primary.", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, _ := load(t, row.recording, row.first)
			var h writesHistory
			now := time.Now()
			judgeWrites(a, &h, false, now, new(driver.Facts))
			if row.then != nil {
				row.then(&a)
			}
			f := judge(a, driver.Config{})
			judgeWrites(a, &h, false, now.Add(5*time.Second), &f)
			recorded.WritesAndWork(t, f, row.writes, row.work)
		})
	}
}

func TestThePauseOfAHandOverGetsNoAdvice(t *testing.T) {
	a, _ := load(t, "primary", func(a *answers) { a.Own.Writable = false })
	var f driver.Facts
	judgeWrites(a, new(writesHistory), true, time.Now(), &f)
	if want := (record.WritesReport{State: record.WritesDown, Cause: pausedForHandOver}); f.Writes == nil || *f.Writes != want {
		t.Errorf("want %+v; got %+v", want, f.Writes)
	}
}

func TestASuccessorThatHangsAtOnceIsAnOutage(t *testing.T) {
	a, _ := load(t, "secondary", func(a *answers) { a.Primary = reply{Error: "no answer in time"} })
	var f driver.Facts
	judgeWrites(a, new(writesHistory), true, time.Now(), &f)
	recorded.WritesAndWork(t, f, "down: The new primary mongo-1…does not answer", "")
}
