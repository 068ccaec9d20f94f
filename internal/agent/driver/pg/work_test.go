package pg

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestOnlyAConsumerThatDoesNotConfirmIsWaitedFor(t *testing.T) {
	busy, idle := func(s int64) int64 { return s }, func(int64) int64 { return 0 }
	for _, row := range []struct {
		name                string
		position, confirmed func(second int64) int64
		demandFrom          int64
		want                string // a character for every 30 s: w if the run waits
	}{
		{"keeps up", busy, func(s int64) int64 { return s - 10 }, 999, "w......."},
		{"idle", idle, idle, 60, "........"},
		{"stuck before the agent started", busy, func(int64) int64 { return -1 }, 999, "wwwwwwww"},
		{"stuck on an idle database", idle, func(int64) int64 { return -1 }, 999, "wwwwwwww"},
		{"gets stuck", busy, func(s int64) int64 { return min(s, 50) }, 999, "......ww"},
		{"gets stuck just before a hand-over", busy, func(s int64) int64 { return min(s, 50) }, 60, "..wwwwww"},
		{"is slow during repeated hand-overs", busy, func(s int64) int64 { return s - 40 }, 90, "ww.ww..."},
	} {
		var consumers Consumers
		var got strings.Builder
		for s := range int64(240) {
			if s >= row.demandFrom {
				consumers.RequireProgress(time.Unix(s, 0))
			}
			a := Activity{Position: row.position(s), Slots: []Slot{{Name: "cdc", Sender: 1, Confirmed: row.confirmed(s)}, {Name: "unused", Confirmed: -1}}}
			consumers.Mark(&a, time.Unix(s, 0))
			recorded.Text(t, "a slot without a consumer", a.Slots[1].Unconfirmed, "")
			if s%30 == 0 {
				got.WriteString(map[bool]string{true: ".", false: "w"}[a.Slots[0].Unconfirmed == ""])
			}
		}
		recorded.Text(t, row.name, got.String(), row.want)
	}
}

func shutdownWith(lines string) Shutdown {
	all := map[int]string{}
	for i, title := range strings.Split(lines, "|") {
		all[i+1] = "postgres: " + title
	}
	return judgeShutdown(all)
}

func TestAShutdownNamesWhomItWaitsFor(t *testing.T) {
	const standby = "|15/main: walsender rep 10.0.0.2(4000) streaming 0/3000148"
	for titles, want := range map[string]string{
		"":                            "",
		"background writer" + standby: "",
		"15/main: walsender secret secret ::1(4711) START_REPLICATION|checkpointer" + standby: "the logical consumer at ::1 (process 1)",
		"walsender secret [local] idle":                            "the logical consumer (process 1)",
		`walsender rep db-3(1) sending backup "secret: secret(1)"`: "the base backup at db-3",
		"secret secret 10.0.0.9(1) SELECT" + standby:               "the session at 10.0.0.9",
		"checkpointer performing shutdown checkpoint" + standby:    "its last checkpoint",
		"logger" + standby: "the replication client at 10.0.0.2",
		"orders: archiver archiving 000000010000000000000003|logger": "the archiver",
	} {
		got := shutdownWith(titles)
		recorded.Text(t, titles, got.WaitsFor, want)
		if strings.Contains(got.Cause()+got.Advice, "secret") {
			t.Errorf("want no text of a title; got %+v", got)
		}
	}
}

func FuzzTitlesAndSlotFiles(f *testing.F) {
	f.Add("walsender rep 10.0.0.2(4000) idle")
	f.Add("\xa1\x1c\x05\x01crc.\x05\x00\x00\x00" + strings.Repeat("x", 188))
	f.Fuzz(func(t *testing.T, text string) {
		parseSlot([]byte(text))
		if got := shutdownWith(text).WaitsFor; strings.ContainsAny(got, "\n\"'") {
			t.Errorf("want only hosts; got %q", got)
		}
	})
}
