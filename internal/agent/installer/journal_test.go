package installer

import (
	"slices"
	"strings"
	"testing"
)

func filtered(text string, chunk int) string {
	var shown strings.Builder
	filter := &journalFilter{log: "apt.log", to: &shown}
	for part := range slices.Chunk([]byte(text), chunk) {
		_, _ = filter.Write(part)
	}
	filter.flush()
	return shown.String()
}

const (
	beforeJournal = "invoke-rc.d: initscript db, action \"start\" failed.\r\n     Active: failed since Tue 2026-03-03 10:00:00 UTC\r\n\r\n"
	journal       = "Mar 03 10:00:00 db-1 db[12]: bad line: hunter2\r\n                  more of hunter2\r\nMar 03 10:00:00 db-1 systemd[1]: Failed.\r\n"
	afterJournal  = "dpkg: error processing package db (--configure):\r\n its script has failed"
)

func TestTheJournalLinesThatAPackagePrintsStayOnTheNode(t *testing.T) {
	want := beforeJournal + "(log lines are left out; see apt.log in the agent's data_dir)\n" + afterJournal
	if got := filtered(beforeJournal+journal+afterJournal, 7); got != want {
		t.Errorf("want %q; got %q", want, got)
	}
}

func FuzzTheJournalFilterIgnoresHowItsInputIsSplit(f *testing.F) {
	f.Add(beforeJournal+journal+afterJournal, uint8(0))
	f.Fuzz(func(t *testing.T, text string, chunk uint8) {
		if want, got := filtered(text, len(text)+1), filtered(text, int(chunk)+1); got != want {
			t.Errorf("want %q; got %q", want, got)
		}
	})
}
