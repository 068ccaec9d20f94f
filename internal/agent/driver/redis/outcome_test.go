package redis

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/reason"
)

func TestAPauseEndsAsEarlyAsIsSafe(t *testing.T) {
	view := func(named, epoch, flags string) sentinelView {
		return sentinelView{named: named, group: &group{Primary: fields{"config-epoch": epoch, "flags": flags},
			Replicas: []fields{{"ip": "new", "port": "1", "flags": "slave,promoted"}}}}
	}
	type views = []sentinelView
	quiet, busy, suspicious, moved := view("old:1", "4", ""), view("old:1", "4", "failover_in_progress"), view("old:1", "4", "s_down"), view("new:1", "5", "")
	hung, gone, locked := sentinelView{err: context.DeadlineExceeded}, sentinelView{err: syscall.ECONNREFUSED}, sentinelView{err: refusal("WRONGPASS")}
	replica, primary, frozen := roleView{}, roleView{primary: true}, roleView{err: context.DeadlineExceeded}
	for name, row := range map[string]struct {
		asked     bool
		seconds   time.Duration
		sentinels views
		server    roleView
		want      string
	}{
		"not requested":                     {false, 1, views{hung}, replica, "resume."},
		"somebody else's request":           {false, 1, views{busy}, replica, "keep"},
		"the primary looks down":            {false, 11, views{quiet, suspicious}, replica, "keep…about to fail over"},
		"it has long looked down":           {false, 60, views{suspicious}, replica, "resume."},
		"another Sentinel fails over":       {false, 999, views{quiet, busy}, primary, "keep"},
		"another Sentinel hangs":            {false, 11, views{quiet, hung}, replica, "keep…may have begun"},
		"another Sentinel is locked":        {false, 11, views{quiet, locked}, replica, "resume."},
		"Sentinel has given up":             {true, 61, views{quiet, quiet}, replica, "resume."},
		"the request is unread":             {true, 999, views{hung, quiet}, replica, "keep…may still promote…can lose"},
		"the request has died":              {true, 2, views{gone, quiet}, replica, "resume."},
		"Sentinel promoted, and died":       {true, 999, views{gone, quiet}, primary, "keep"},
		"the promotion is unread":           {true, 61, views{quiet}, frozen, "keep…may still carry out…00:01:40 UTC"},
		"the promotion came late":           {true, 61, views{quiet}, primary, "keep…no Sentinel names"},
		"the replica never returns":         {true, 101, views{quiet}, frozen, "resume…only one primary"},
		"the replica has died":              {true, 61, views{quiet}, roleView{err: syscall.ECONNREFUSED}, "resume."},
		"the promotion is ignored":          {true, 6, views{busy}, replica, "keep…new name of CONFIG…NEW_NAME…can lose"},
		"promoted":                          {true, 1, views{moved}, primary, "follow new:1"},
		"promoted by another Sentinel":      {true, 9, views{hung, quiet, moved}, primary, "follow new:1"},
		"an outdated Sentinel":              {true, 61, views{quiet, view("new:1", "3", "")}, replica, "resume."},
		"another name of this server":       {true, 61, views{gone, view("alias:1", "4", "")}, replica, "resume."},
		"the successor hangs":               {true, 999, views{moved}, frozen, "keep…not confirmed"},
		"the successor is a replica":        {true, 1, views{moved}, replica, "keep…not confirmed"},
		"the successor is the same process": {true, 1, views{moved}, roleView{primary: true, runID: "own"}, "keep"},
	} {
		p := pause{Since: time.Unix(0, 0), Epoch: 4, DownAfter: 10 * time.Second, FailoverTimeout: time.Minute, address: "old:1", runID: "own", asked: row.asked}
		p.Sentinels = []string{"1", "2"}
		for i := range row.sentinels {
			row.sentinels[i].address = fmt.Sprint(i)
		}
		row.server.address = "new:1"
		o := p.judge(survey{p.Since.Add(row.seconds * time.Second), row.sentinels, []roleView{row.server}, renames{"CONFIG": "secret"}})
		got := "resume."
		if o.warning != nil {
			got = "resume" + o.warning.Error()
		}
		if o.stall != nil {
			got = fmt.Sprint("keep ", o.stall.cause, o.stall.advice)
		} else if o.successor != "" {
			got = "follow " + o.successor
		}
		recorded.Text(t, name, got, row.want)
	}
}

func TestAPauseShowsInTheOffsetOfThePrimary(t *testing.T) {
	start := time.Unix(0, 0)
	for name, row := range map[string]struct {
		recording, blocked string
		seconds, growth    int
		own                bool
		want               string
	}{
		"an idle queue":        {"sentinel-replica", "5", 9, 150, false, ""},
		"silent Sentinels":     {"sentinel-replica", "0", 9, 0, false, ""},
		"between two messages": {"sentinel-replica", "5", 2, 0, false, ""},
		"only pings":           {"sentinel-replica", "3", 9, 14, false, "paused on the primary…loses"},
		"a usual hand-over":    {"sentinel-primary", "0", 1, 150, true, "paused for a hand-over.|"},
		"a slow hand-over":     {"sentinel-primary", "3", 9, 0, true, "hand-over: why.|Advice."},
		"an expired pause":     {"sentinel-primary", "0", 9, 150, true, ""},
	} {
		a := recorded.Load[*answers](t, row.recording)
		var h heartbeat
		for second := range row.seconds + 1 {
			a.primary().Info["master_repl_offset"], a.primary().Info["blocked_clients"] = fmt.Sprint(second*row.growth), row.blocked
			h.observe(a.primary(), start.Add(time.Duration(second)*time.Second))
		}
		var p *pause
		if row.own {
			p = &pause{Since: start, runID: a.Own.Info.text("run_id")}
		}
		var f driver.Facts
		got := ""
		if judgeSentinelWrites(a, &h, p, &stall{reason.Text("why"), "Advice."}, &f); f.Writes != nil {
			got = f.Writes.Cause + "|" + f.Writes.Advice
		}
		recorded.Text(t, name, got, row.want)
	}
}

func TestAShardKeepsItsNameWhileItsSentinelIsSilent(t *testing.T) {
	f := judgeRecording(t, "sentinel-unreachable", func(a *answers) { a.Sentinel.LastName = "orders" })
	recorded.Text(t, "the shard", f.Shards[0].ID, "orders")
}

func TestAHandOverWaitsUntilEachSentinelHasSeenTheLastOne(t *testing.T) {
	for name, c := range map[string]struct {
		epoch, priority, sinceMS string
		want                     time.Duration
	}{
		"a failover 9 s ago":            {"1", "100", "9000", 4 * time.Second},
		"a failover long ago":           {"1", "100", "60000", 0},
		"a new Sentinel":                {"0", "100", "1000", 0},
		"a server that is not promoted": {"1", "0", "1000", 0},
	} {
		g := group{Primary: fields{"config-epoch": c.epoch}, Replicas: []fields{{"role-reported-time": "90000"}, {"slave-priority": c.priority, "role-reported-time": c.sinceMS}}}
		if got := g.untilRolesAreKnown(); got != c.want {
			t.Errorf("%s: want %s; got %s", name, c.want, got)
		}
	}
}

func TestAHandOverDoesNotBeginIfSentinelCannotSayWhenItLastFailedOver(t *testing.T) {
	dir := t.TempDir()
	d, err := open(driver.Config{Login: driver.Login{Address: dir + "/server"}, Keys: map[string]string{"sentinel.address": dir + "/sentinel"}})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	err = d.(driver.Switcher).HandOver(t.Context(), nil)
	if _, notBegun := errors.AsType[*driver.NotBegunError](err); !notBegun || !strings.Contains(err.Error(), dir+"/sentinel") {
		t.Errorf("want Sentinel's error, before the server is asked; got %v", err)
	}
}
