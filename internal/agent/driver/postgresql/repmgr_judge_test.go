package postgresql

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

func TestAPrimaryStopsOnlyIfNoDaemonCanPromoteAStandby(t *testing.T) {
	two, witness := repmgrNode{ID: 2, Name: "n2", Type: "standby"}, repmgrNode{ID: 9, Name: "w", Type: witnessNode}
	type row struct {
		survey
		second daemon
		others []wire.MemberAnswer
	}
	type changes = []func(*row)
	stop := func(kind driver.StopKind) func(*row) {
		return func(r *row) {
			if r.stop = kind; kind == driver.SilentStop {
				r.own = nil
			}
		}
	}
	command, held, down := stop(driver.CommandStop), stop(driver.HeldStop), stop(driver.SilentStop)
	byPerson := func(r *row) { r.second.Paused = true }
	byAgent := func(r *row) { r.second.Paused, r.second.Ours = true, true }
	promoted := func(r *row) { r.second.Standby = false }
	notAllowed := func(r *row) { r.second.Refusal = new(handover.Refusal("not allowed")) }
	noLogin := func(r *row) {
		r.second.Refusal, r.second.Unread, r.second.ID = new(handover.Refusal("no login")), true, 0
	}
	foreign := func(r *row) { r.second.System = "other" }
	silent := func(r *row) {
		r.others = append(r.others, wire.MemberAnswer{Node: "db-3", Error: "it does not report"})
	}
	third := func(r *row) { r.nodes = append(r.nodes, repmgrNode{ID: 3, Name: "n3", Type: "standby"}) }
	withWitness := func(r *row) { r.nodes = append(r.nodes, witness) }
	seen := func(s ...sighting) func(*row) { return func(r *row) { r.seen = s } }
	for name, want := range map[string]struct {
		changes
		problem, toPause string
	}{
		"a daemon that can be paused":        {nil, "", "db-2"},
		"a person's pause":                   {changes{byPerson}, "", ""},
		"a pause that may be about to end":   {changes{byAgent}, "", "db-2"},
		"no library":                         {changes{command, func(r *row) { r.second.Absent = true }}, "", ""},
		"an agent that may not act":          {changes{notAllowed}, "cannot be paused: not allowed", ""},
		"likewise, after a person's pause":   {changes{notAllowed, byPerson}, "", ""},
		"no login":                           {changes{noLogin}, "cannot be paused: no login", ""},
		"no login, and a visible pause":      {changes{noLogin, seen(seenPaused)}, "", ""},
		"the same ID in another cluster":     {changes{foreign}, "repmgrd on n2, which may take", ""},
		"no agent":                           {changes{third}, "repmgrd on n3, which may take", "db-2"},
		"no agent, and only the own pause":   {changes{third, func(r *row) { r.own.Paused = true }}, "repmgrd on n3, which may take", "db-2"},
		"no agent, and a visible pause":      {changes{third, seen(unseen, seenPaused)}, "", "db-2"},
		"a silent agent":                     {changes{third, silent}, "passing: nothing shows that repmgrd is paused on db-3", "db-2"},
		"a silent agent of no member":        {changes{silent}, "", "db-2"},
		"a witness":                          {changes{withWitness}, "repmgrd on w, which may take", "db-2"},
		"a witness after a person's pause":   {changes{withWitness, func(r *row) { r.own.Paused = true }}, "", "db-2"},
		"a witness after the agent's pause":  {changes{withWitness, func(r *row) { r.own.Paused, r.own.Ours = true, true }}, "repmgrd on w, which may take", "db-2"},
		"a command":                          {changes{command}, "a command of your own", "db-2"},
		"a command after a person's pause":   {changes{command, byPerson}, "", ""},
		"a command before the pause ends":    {changes{command, byAgent}, "a command of your own", "db-2"},
		"a command in a hold":                {changes{held, byAgent}, "", "db-2"},
		"a hold whose pause has ended":       {changes{held}, "is not paused", "db-2"},
		"the repair of a split":              {changes{promoted}, "", ""},
		"a crashed primary":                  {changes{down}, "a failover may be under way", "db-2"},
		"a failed start":                     {changes{down, byAgent, withWitness}, "", "db-2"},
		"a replaced primary":                 {changes{down, byPerson, promoted}, "has promoted db-2", ""},
		"replaced by one without an agent":   {changes{down, byPerson, third, seen(unseen, seenPromoted)}, "has promoted n3", ""},
		"a standby that only others know of": {changes{down, byPerson, func(r *row) { r.second.Nodes = []repmgrNode{two, {ID: 3, Name: "n3"}} }}, "repmgrd on n3", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := row{survey: survey{own: &daemon{}, nodes: []repmgrNode{two}}, second: daemon{ID: 2, Name: "n2", System: "ours", Standby: true}}
			for _, change := range want.changes {
				change(&r)
			}
			body, _ := json.Marshal(r.second)
			r.add("ours", append(r.others, wire.MemberAnswer{Node: "db-2", Body: body}))
			r.seen = slices.Concat(r.seen, make([]sighting, len(r.nodes)-len(r.seen)))
			var got string
			if problem := r.judge(); problem != nil && problem.Passing {
				got = "passing: " + problem.Cause
			} else if problem != nil {
				got = "lasting: " + problem.Cause
			}
			if !strings.Contains(got, want.problem) || (got == "") != (want.problem == "") || strings.HasPrefix(got, "passing") != strings.HasPrefix(want.problem, "passing") {
				t.Errorf("want the problem %q; got %q", want.problem, got)
			}
			if got := strings.Join(r.toPause(), " "); got != want.toPause {
				t.Errorf("want to pause %q; got %q", want.toPause, got)
			}
		})
	}
}

func TestADaemonResumesOnlyAfterItHasReachedTheReturnedPrimary(t *testing.T) {
	for name, row := range map[string]struct {
		daemon
		need
		resumes bool
	}{
		"seen since the start":    {daemon{Standby: true, running: true, lastSeen: 1}, need{true, 2.5}, true},
		"seen before the stop":    {daemon{Standby: true, running: true, lastSeen: 9}, need{true, 2.5}, false},
		"seen in the same second": {daemon{Standby: true, running: true}, need{true, 0.5}, false},
		"never seen":              {daemon{Standby: true, running: true, lastSeen: -1}, need{true, 60}, false},
		"the stop goes on":        {daemon{Standby: true, running: true}, need{false, 60}, false},
		"it does not run":         {daemon{Standby: true, lastSeen: -1}, need{true, 0}, true},
		"the primary's own":       {daemon{running: true, lastSeen: -1}, need{true, 0}, true},
	} {
		if err := row.mayResume(row.need); (err == nil) != row.resumes {
			t.Errorf("%s: want resumes=%t; got %v", name, row.resumes, err)
		}
	}
}

func TestAPauseCountsBeforeTheDaemonHasRestoredIt(t *testing.T) {
	standby := &server{Standby: true, Settings: map[string]string{"cluster_name": "n2"}}
	for answer, paused := range map[string]bool{
		`"ID": -1, "Paused": false, "Saved": "2:1"`: true,
		`"ID": -1, "Paused": false, "Saved": "2:0"`: false,
		`"ID": -1, "Paused": false, "Saved": "1:1"`: false, // a base backup has copied the primary's file
		`"ID": -1, "Paused": true`:                  true,
		`"ID": 2, "Paused": false, "Saved": "2:1"`:  false,
	} {
		var a daemonAnswer
		if err := json.Unmarshal([]byte(`{`+answer+`, "Nodes": [{"id": 1, "name": "n1"}, {"id": 2, "name": "n2"}]}`), &a); err != nil {
			t.Fatal(err)
		}
		if d := a.daemon(standby); d.Paused != paused || d.ID != 2 {
			t.Errorf("%s: want node 2 with paused=%t; got %+v", answer, paused, d)
		}
	}
}

func TestTheAdvisedCommandHasOnlyAPlainPath(t *testing.T) {
	for file, want := range map[string]string{"/etc/repmgr.conf": "repmgr -f /etc/repmgr.conf service unpause", "/etc/a b.conf": "repmgr service unpause"} {
		if got := (ownPause{File: file}).command(); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	}
}
