package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// resultsDir has the log of each attempt, and attemptsFile has a line of JSON for each.
const (
	resultsDir   = ".cache/results"
	attemptsFile = resultsDir + "/attempts.jsonl"
)

type result string

const (
	passed      result = "passed"
	failed      result = "FAILED"
	incomplete  result = "SKIPPED" // nothing has failed, but something was skipped
	timedOut    result = "TIMED OUT"
	interrupted result = "INTERRUPTED"
	notRun      result = "NOT RUN"
)

// attempt is one execution of a part.
type attempt struct {
	Part   string
	Commit string // empty unless the tree was clean at this commit before and after
	Result result
	Log    string

	Began                time.Time
	Took                 time.Duration
	Compiling, Processor time.Duration // processor time of Go's tools, and of everything else

	Passed, Failed, Skipped int
	Slowest                 []timing
}

type timing struct {
	Name string
	Took time.Duration
}

// cleanCommit returns the current commit, or "" if the tree has changes or is not a Git repository.
func cleanCommit() string {
	changes, err := exec.Command("git", "--no-optional-locks", "status", "--porcelain").Output()
	if err != nil || len(changes) > 0 {
		return ""
	}
	commit, _ := exec.Command("git", "rev-parse", "--verify", "--quiet", "HEAD").Output()
	return strings.TrimSpace(string(commit))
}

// save appends the attempt to attemptsFile. It begins a new line, in case a crash has cut off the last one.
func (a attempt) save() error {
	line, _ := json.Marshal(a) // the fields always encode
	file, err := os.OpenFile(attemptsFile, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		return err
	}
	_, err = file.Write(append([]byte("\n"), line...))
	return errors.Join(err, file.Close())
}

// readAttempts returns the saved attempts, oldest first. An attempt is saved when it begins and when it ends, and the later line wins.
func readAttempts() (all []attempt, err error) {
	text, err := os.ReadFile(attemptsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for line := range bytes.Lines(text) {
		if a := (attempt{}); json.Unmarshal(line, &a) == nil {
			all = append(slices.DeleteFunc(all, func(begun attempt) bool { return begun.Log == a.Log }), a)
		}
	}
	return all, err
}

// latest returns the last attempt of a part.
func latest(attempts []attempt, part string) attempt {
	for _, a := range slices.Backward(attempts) {
		if a.Part == part {
			return a
		}
	}
	return attempt{Part: part, Result: notRun}
}
