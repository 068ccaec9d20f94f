package dev_test

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// unpack writes the files of an archive into a directory of the test.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	file, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	for files := tar.NewReader(unzipped); ; {
		header, err := files.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeDir {
			if err := os.MkdirAll(path, 0o700); err != nil {
				t.Fatal(err)
			}
			continue
		}
		data, err := io.ReadAll(files)
		if err == nil {
			err = os.WriteFile(path, data, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// The archive is the data directory of a "replicore dev" from the first release, which was killed. It contains finished runs, and
// runs that were interrupted in various states.
func TestADirectoryOfTheFirstVersionIsContinued(t *testing.T) {
	t.Parallel()
	data := unpack(t, filepath.Join("testdata", "first-version.tar.gz"))
	withDev(t, dev.Config{Agents: 12, Data: data}, func(plane *client.Client) {
		var runs []record.Run
		converted := func(run record.Run) bool { return run.Stages[0].PassNumber > 0 }
		// The test has to wait, because the replica serves requests before it becomes the leader and converts the runs.
		wait.Until(t, "the runs are converted", func() bool {
			var err error
			if runs, err = plane.Runs(t.Context(), client.RunFilter{}); err != nil {
				t.Fatal(err)
			}
			return len(runs) == 12 && converted(runs[11])
		})
		command := func(run record.Run, c record.Command) {
			t.Helper()
			if _, err := plane.Command(t.Context(), run.ID, c); err != nil {
				t.Errorf("%s run of %s: %v", c.Verb, run.Playbook.Name, err)
			}
		}
		ends := func(run record.Run, want record.RunState, nodes map[record.NodeState]int) {
			t.Helper()
			var ended record.Run
			pauses := 0
			wait.Until(t, "the run of "+run.Playbook.Name+" ends", func() bool {
				ended, _ = plane.Run(t.Context(), run.ID)
				if ended.State == record.RunPaused && ended.Error != nil && ended.Error.Code == record.CodeRulesChanged {
					pauses++
					command(run, record.Command{Verb: record.VerbResume})
				}
				return ended.State.Final()
			})
			if told := slices.ContainsFunc(ended.Warnings, func(w record.Error) bool { return w.Code == record.CodeRulesChanged }); !told || pauses > 1 {
				t.Errorf("the run of %s: want a warning about its rules, and at most one pause; got %+v and %d pauses", run.Playbook.Name, ended.Warnings, pauses)
			}
			if ended.State != want || ended.EndTS == nil {
				t.Errorf("the run of %s that was %s ended %s: %+v", run.Playbook.Name, run.State, ended.State, ended.Error)
			}
			for state, n := range nodes {
				if ended.Counts[state] != n {
					t.Errorf("the nodes of the run of %s that was %s ended %v, want %v", run.Playbook.Name, run.State, ended.Counts, nodes)
				}
			}
		}
		// The newest first.
		waits, cancelling, checks, backsOff, failsPauses, between, middle, grows := runs[0], runs[1], runs[2], runs[3], runs[4], runs[5], runs[6], runs[7]
		failed, done, unknown := runs[9], runs[10], runs[11]

		if between.State != record.RunPaused || between.Counts[record.NodeWaiting] != 1 || between.Counts[record.NodeRunning] != 1 {
			t.Errorf("of the nodes of a paused run, one is between its stages: %+v", between.Counts)
		}
		if done.State != record.RunDone || done.EndTS == nil || done.Counts[record.NodeDone] != 2 {
			t.Errorf("the run that had ended is %+v", done)
		}
		command(checks, record.Command{Verb: record.VerbCancel})
		ends(checks, record.RunCancelled, map[record.NodeState]int{record.NodeCancelled: 2})
		ends(cancelling, record.RunCancelled, nil)
		command(between, record.Command{Verb: record.VerbResume})
		ends(between, record.RunDone, map[record.NodeState]int{record.NodeDone: 2, record.NodeWaiting: 0, record.NodeRunning: 0})
		command(failsPauses, record.Command{Verb: record.VerbResume})
		ends(failsPauses, record.RunFailed, map[record.NodeState]int{record.NodeDone: 1, record.NodeFailed: 1})
		ends(middle, record.RunDone, map[record.NodeState]int{record.NodeDone: 3})
		ends(grows, record.RunDone, map[record.NodeState]int{record.NodeDone: 12})
		ends(backsOff, record.RunFailed, map[record.NodeState]int{record.NodeFailed: 1})
		ends(waits, record.RunDone, map[record.NodeState]int{record.NodeDone: 12})

		command(unknown, record.Command{Verb: record.VerbResolve, Node: "node-10", State: record.NodeDone, Reason: "it is up"})
		command(failed, record.Command{Verb: record.VerbRetry})
		err := plane.Follow(t.Context(), failed.ID, failed.Seq, func(e record.Event) error {
			if e.Type == record.EventRunFinished {
				return context.Canceled
			}
			return nil
		})
		if again, _ := plane.Run(t.Context(), failed.ID); again.State != record.RunFailed || again.Stages[0].Pass != record.PassRetry && len(again.Stages) < 2 {
			t.Errorf("the retried run is %+v, %v", again, err)
		}
	})
}

func TestAnotherStoreIsNotTakenForThatOfTheFirstVersion(t *testing.T) {
	t.Parallel()
	data := unpack(t, filepath.Join("testdata", "first-version.tar.gz"))
	if err := os.Remove(filepath.Join(data, "agents", "port")); err != nil { // without this file, the directory seems to belong to a normal replica
		t.Fatal(err)
	}
	err := dev.Run(t.Context(), dev.Config{Data: data, Listen: "127.0.0.1:0", Log: hclog.NewNullLogger()})
	if err == nil || !strings.Contains(err.Error(), "was not created by replicore dev") {
		t.Errorf("it ended with %v", err)
	}
}
