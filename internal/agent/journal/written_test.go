package journal

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/tests/stored"
)

func TestWrittenByEachReleaseTheJournalIsRead(t *testing.T) {
	// content returns all that a journal knows.
	content := func(t *testing.T, j Journal) map[string]any {
		terms, termsErr := j.Terms()
		unfinished, unfinishedErr := j.Unfinished()
		finished, finishedErr := j.Finished(10)
		done, _, doneErr := j.Find("done")
		purged, known, purgedErr := j.Find("purged")
		stored.Must(t, termsErr, unfinishedErr, finishedErr, doneErr, purgedErr)
		if terms["installation"] != 7 || len(unfinished) != 1 || len(finished) != 1 || done == nil || purged != nil || !known {
			t.Errorf("want term 7, and one action each that runs, is done and is purged; got %v, %v, %v and %v (known: %t)", terms, unfinished, finished, purged, known)
		}
		return map[string]any{"id": j.ID(), "terms": terms, "unfinished": unfinished, "finished": finished, "done": done}
	}
	stored.Each(t, func(t *testing.T, dir string) {
		var running, done, purged Entry
		for id, e := range map[string]*Entry{"running": &running, "done": &done, "purged": &purged} {
			stored.Fill(e)
			e.Action.ID, e.Action.State.Phase, e.Seq = id, wire.PhaseDone, 2
		}
		running.Action.State.Phase, running.Action.FinishedTime, running.Seq = wire.PhaseRunning, nil, 3
		*purged.Action.FinishedTime = done.Action.FinishedTime.Add(-time.Hour)
		j, err := Open(dir)
		stored.Must(t, err)
		stored.Must(t, j.Write(Change{Installation: "installation", Term: 7}, Change{Put: &purged}, Change{Put: &done}, Change{Put: &running}))
		_, err = j.Purge(done.Action.FinishedTime.Add(-time.Minute), 10)
		stored.WriteJSON(t, filepath.Join(dir, "content.json"), content(t, j))
		stored.Must(t, err, j.Close())
	}, func(t *testing.T, dir string) {
		j, err := Open(dir)
		stored.Must(t, err)
		stored.Keeps(t, stored.Read(t, dir, "content.json"), content(t, j))
		stored.Must(t, j.Close())
	})
}
