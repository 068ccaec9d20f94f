package postgresql

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

// states holds the expected facts for each recording in testdata. record_test.go shows how each state comes about.
var states = map[string]recorded.Want{
	"alone":                {Role: "PRIMARY", HandOverMode: driver.Alone},
	"primary":              {Role: "PRIMARY", HandOverMode: driver.CannotHandOver},
	"primary-standby-hung": {HandOverMode: driver.CannotHandOver, UnsafeToStop: "standby pg-3…a shutdown would wait"},
	"primary-commits-wait": {Status: wire.StatusUnhealthy, HandOverMode: driver.CannotHandOver, Reason: "0 of the 1", UnsafeToStop: "no standby has confirmed"},
	"shutting-down":        {Status: wire.StatusUnavailable, Reason: "shutting down"},

	"standby":              {Role: "SECONDARY"},
	"cascaded":             {Role: "SECONDARY"},
	"delayed":              {Role: "SECONDARY"},
	"last-standby":         {UnsafeToStop: "the last standby…slot pg_3"},
	"standby-paused":       {Status: wire.StatusUnhealthy, Reason: "has not yet applied", UnsafeToStop: "replay is paused"},
	"standby-primary-dead": {Status: wire.StatusUnhealthy, Reason: "cannot be queried…refused", UnsafeToStop: "writes that no other server has"},
	"no-hot-standby":       {Unsupported: "set hot_standby = on"},

	"synchronous":            {Role: "SECONDARY"},
	"synchronous-all-needed": {Downtime: "no standby to spare"},
	"synchronous-other-hung": {UnsafeToStop: "commits would block…pg-3 (127.0.0.1)"},
	"synchronous-other-down": {UnsafeToStop: "commits would block…pg-3"},
}

func load(t *testing.T, name string) *answers { return recorded.Load[*answers](t, name) }

// firstFacts judges the answers as if this were the driver's first status check, with no standby seen before.
func firstFacts(a *answers) driver.Facts { return judge(driver.Config{}, a, rememberFor) }

func TestEachRecordedStateIsJudged(t *testing.T) {
	for name, want := range states {
		t.Run(name, func(t *testing.T) { want.Check(t, firstFacts(load(t, name))) })
	}
}

func TestVariationsOfRecordedStatesAreJudged(t *testing.T) {
	type want = recorded.Want
	setting := func(name, value string) func(*answers) { return func(a *answers) { a.Own.Settings[name] = value } }
	// senderTo returns the primary's sender for a standby.
	senderTo := func(a *answers, name string) *sender {
		senders := a.Chain[0].Senders
		return &senders[slices.IndexFunc(senders, func(to sender) bool { return to.Name == name })]
	}
	for _, row := range []struct {
		name, recording string
		change          func(*answers)
		want            want
	}{
		{"an unknown state of a sender", "primary", func(a *answers) { a.Own.Senders[0].State = "cloning" }, want{Unknown: `WAL sender…"cloning"`}},
		{"an unknown kind of quorum", "primary", setting("synchronous_standby_names", "MOST (a, b)"), want{Unknown: "MOST (a, b)"}},
		{"an unknown kind of quorum on the primary", "synchronous", func(a *answers) { a.Chain[0].Settings["synchronous_standby_names"] = "ANY 1 (a, ANY 2 (b, c))" },
			want{Unknown: "synchronous_standby_names"}},
		{"brackets in a quoted name", "synchronous", func(a *answers) { a.Chain[0].Settings["synchronous_standby_names"] = `ANY 1 (*, "a (b)")` }, want{}},
		{"a second primary without standbys", "primary-commits-wait", func(a *answers) { a.Rival = "pg-2:5432" },
			want{Status: wire.StatusUnhealthy, HandOverMode: driver.CannotHandOver, Reason: "pg-2:5432 is a primary too"}},
		{"its source does not stream", "cascaded", func(a *answers) { a.Chain[0].Receiver = nil },
			want{Status: wire.StatusUnhealthy, Reason: "its source…does not stream"}},
		{"its source waits out a delay", "cascaded", func(a *answers) { a.Chain[0].Receiver, a.Chain[0].Waits = nil, waitsForDelay }, want{}},
		{"ahead of its primary", "standby", func(a *answers) { a.Own.Receiver, a.Own.Replayed = nil, a.Chain[0].Flushed+1 },
			want{Status: wire.StatusUnhealthy, Reason: "WAL that its primary…pg_rewind"}},
		{"Patroni", "alone", func(a *answers) { a.Own.Patroni = true }, want{Unsupported: "use the driver patroni"}},
		{"pg_auto_failover", "alone", func(a *answers) { a.Own.AutoFailover = true }, want{Unsupported: "pg_auto_failover"}},
		{"citus among others", "alone", setting("shared_preload_libraries", `auto_explain, "$libdir/citus.so"`), want{Unsupported: "citus"}},
		{"Citus", "alone", setting("shared_preload_libraries", "citus"), want{Unsupported: "loaded citus"}},
		{"version 11", "alone", func(a *answers) { a.Own.Major = 11 }, want{Unsupported: "needs 12"}},
		{"log shipping", "standby", setting("primary_conninfo", ""), want{Unsupported: "only streaming"}},
		{"starting", "shutting-down", func(a *answers) { a.Rejection.Message = "the database system is starting up" },
			want{Status: wire.StatusJoining, Reason: "starting up", UnsafeToStop: "its role is not known"}},

		{"a setting needs a restart", "alone", func(a *answers) { a.Own.Pending = "port" }, want{HandOverMode: driver.Alone, NeedsRestart: "port"}},
		{"only a slot shows a standby", "primary", func(a *answers) { a.Own.Senders = nil }, want{HandOverMode: driver.CannotHandOver}},
		{"the standbys have no slots", "primary", func(a *answers) { a.Own.Slots = nil }, want{HandOverMode: driver.CannotHandOver}},
		{"only synchronous_standby_names shows a standby", "primary-commits-wait", func(a *answers) { a.Own.Slots = nil }, states["primary-commits-wait"]},

		{"its WAL is gone", "standby", func(a *answers) { a.Own.Receiver, a.OldestWAL = nil, a.Own.Flushed+1 }, want{Status: wire.StatusUnhealthy, Reason: "no longer has the WAL"}},
		{"not streaming", "standby", func(a *answers) { a.Own.Receiver = nil }, want{Status: wire.StatusUnhealthy, Reason: "does not stream"}},
		{"a delayed standby has restarted", "delayed", func(a *answers) { a.Own.Receiver = nil }, want{}},
		{"an old timeline", "standby", func(a *answers) { a.Chain[0].Timeline = 2 }, want{Status: wire.StatusUnhealthy, Reason: "on timeline 1"}},
		{"the primary does not list the name", "standby", setting("cluster_name", "other"), want{Status: wire.StatusUnhealthy, Reason: "does not list this standby"}},
		{"the slot identifies the standby", "standby", func(a *answers) { a.Own.Settings["cluster_name"], a.Own.Receiver.Slot = "other", "pg_3" }, want{}},
		{"the name is not ASCII", "standby", func(a *answers) { a.Own.Settings["cluster_name"], senderTo(a, "pg-2").Name = "köln", "k??ln" }, want{}},
		{"both standbys have the same name", "standby", func(a *answers) { senderTo(a, "pg-3").Name = "pg-2" }, want{}},
		{"the other standby is behind", "standby", func(a *answers) { a.CaughtUp = []int{senderTo(a, "pg-2").PID} }, want{UnsafeToStop: "the last standby…pg-3"}},
		{"both standbys are behind", "standby", func(a *answers) { a.CaughtUp, a.Behind = nil, "behind" }, want{Status: wire.StatusUnhealthy, Reason: "behind"}},
		{"the only standby", "last-standby", func(a *answers) { a.Chain[0].Slots = nil }, want{}},
		{"the other standby is asynchronous", "synchronous", func(a *answers) {
			a.Chain[0].Settings["synchronous_standby_names"], senderTo(a, "pg-3").Priority = `"pg-2"`, 0
		}, want{Downtime: "no standby to spare"}},
		{"any standby may confirm, and a slot is idle", "synchronous-other-down", func(a *answers) { a.Chain[0].Settings["synchronous_standby_names"] = "*" },
			want{UnsafeToStop: "commits would block…slot pg_3"}},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := load(t, row.recording)
			row.change(a)
			row.want.Check(t, firstFacts(a))
		})
	}
}

func TestAPrimaryThatRecentlyHadAStandbyIsNotAlone(t *testing.T) {
	recorded.Want{HandOverMode: driver.CannotHandOver}.Check(t, judge(driver.Config{}, load(t, "alone"), 59*time.Minute))
}

func TestReceivedWALCountsAsAppliedOnlyIfReplayCannotGoFurther(t *testing.T) {
	const page = 8192
	for _, row := range []struct {
		name, recording string
		change          func(own, primary *server)
		want            bool
	}{
		{"replayed", "standby", func(own, primary *server) { own.Replayed = primary.Flushed }, true},
		{"paused", "standby-paused", func(_, _ *server) {}, false},
		{"slow", "standby-paused", func(own, _ *server) { own.Paused, own.Waits = false, "" }, false},
		{"half a record", "standby", func(own, primary *server) {
			primary.Flushed = (own.Replayed/page + 1) * page
			own.Flushed, own.Waits = primary.Flushed, "RecoveryWalStream"
		}, true},
		{"delayed", "delayed", func(_, _ *server) {}, true},
		{"delayed and paused", "delayed", func(own, _ *server) { own.Paused = true }, false},
		{"delayed and not received", "delayed", func(own, primary *server) { primary.Flushed = own.Flushed + 1 }, false},
		{"replaying within the delay", "delayed", func(own, _ *server) { own.Waits, own.ReplayedAge = "", new(3601.0) }, true},
		{"replaying beyond the delay", "delayed", func(own, _ *server) { own.Waits, own.ReplayedAge = "", new(3602.0) }, false},
	} {
		a := load(t, row.recording)
		primary := a.Chain[len(a.Chain)-1]
		row.change(a.Own, primary)
		if got := a.Own.applied(primary.Flushed, time.Second); got != row.want {
			t.Errorf("%s: want %v; got %v", row.name, row.want, got)
		}
	}
}

func TestAHungStandbyIsRecognizedByItsFlushPosition(t *testing.T) {
	primary := load(t, "primary-standby-hung").Own
	for _, to := range primary.Senders {
		if got, want := primary.senderFlushed(to.PID, primary.Flushed), to.Name != "pg-3"; got != want {
			t.Errorf("%s: want %v; got %v", to, want, got)
		}
	}
}

func answerOf(s *server) peerAnswer { return peerAnswer{address: s.Address, server: s} }

var unreachable = peerAnswer{address: "127.0.0.1:7009", err: errors.New("connection refused")}

func TestTheUpstreamIsAnotherServerOfTheSameDatabaseAndPreferablyThePrimary(t *testing.T) {
	a := load(t, "cascaded")
	self, middle, primary := answerOf(a.Own), answerOf(a.Chain[0]), answerOf(a.Chain[1])
	foreign := answerOf(load(t, "alone").Own)
	for i, row := range []struct {
		candidates []peerAnswer
		want       *server
		err        string
	}{
		{[]peerAnswer{middle, primary}, primary.server, ""},
		{[]peerAnswer{self, unreachable, foreign, middle}, middle.server, ""},
		{[]peerAnswer{foreign}, nil, "has a different system identifier"},
		{[]peerAnswer{unreachable}, nil, "cannot be queried"},
		{[]peerAnswer{self}, nil, "names no other host"},
	} {
		got, err := chooseUpstream(a.Own, row.candidates)
		recorded.Error(t, err, row.err)
		if got != row.want {
			t.Errorf("row %d: want %+v; got %+v", i, row.want, got)
		}
	}
}

func TestARestartedPrimaryMustBeTheOnlyPrimary(t *testing.T) {
	promoted := answerOf(load(t, "standby").Own)
	promoted.server.Standby = false
	for _, row := range []struct {
		name, recording string
		member          peerAnswer
		wasStandby      bool
		had             int
		uptime          float64
		warning, err    string
	}{
		{name: "all standbys stream again", recording: "primary", member: unreachable, had: 2},
		{name: "the member is this server", recording: "primary", member: answerOf(load(t, "primary").Own), had: 2},
		{name: "the member has a different system identifier", recording: "primary", member: answerOf(load(t, "cascaded").Chain[1]), had: 2},
		{name: "a standby was promoted", recording: "primary", member: promoted, had: 2, err: "is a primary too"},
		{name: "a standby is not back yet", recording: "primary", member: unreachable, had: 3, uptime: 29, err: "2 of its 3 standbys"},
		{name: "a standby stays away", recording: "primary", member: unreachable, had: 3, uptime: 31, warning: "only 2 of its 3 standbys"},
		{name: "a standby started as a primary", recording: "alone", member: unreachable, wasStandby: true, err: "it was a standby"},
		{name: "a standby was promoted on purpose", recording: "primary", member: unreachable, wasStandby: true},
	} {
		t.Run(row.name, func(t *testing.T) {
			own := load(t, row.recording).Own
			own.Uptime = row.uptime
			warning, err := judgeOnlyPrimary(own, []peerAnswer{row.member}, row.wasStandby, row.had)
			recorded.Error(t, warning, row.warning)
			recorded.Error(t, err, row.err)
		})
	}
}

func TestOnlyAFormerStandbyThatTakesWritesIsASplit(t *testing.T) {
	for name, row := range map[string]struct {
		change func(*server)
		splits int
	}{
		"a clone of the same image":      {func(*server) {}, 0},
		"promoted":                       {func(s *server) { s.Timeline++ }, 1},
		"started without standby.signal": {func(s *server) { s.Settings["primary_conninfo"] = "host=pg-1" }, 1},
		"fenced":                         {func(s *server) { s.Timeline, s.ReadOnly = 2, true }, 0},
		"another database":               {func(s *server) { s.Timeline, s.System = 2, "7" }, 0},
	} {
		sides, other := map[string]*record.Side{"pg-1": firstFacts(load(t, "primary")).Side}, load(t, "primary")
		other.Own.Started, other.Own.Senders = "1", nil
		row.change(other.Own)
		if side := firstFacts(other).Side; side != nil {
			sides["other"] = side
		}
		if got := record.FindSplits(sides); len(got) != row.splits || len(got) > 0 && !slices.Equal(got[0].Strays, []string{"other"}) {
			t.Errorf("%s: want %d splits, with the other server as the stray; got %+v", name, row.splits, got)
		}
	}
}
