package policy_test

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"reflect"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/controller/run"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const (
	// historiesPerSpec is how many traced histories share a playbook. Parsing a playbook takes about as long as playing a history.
	historiesPerSpec = 4
	// maxTraceLines cuts off the trace of a run that never ends.
	maxTraceLines = 20_000
	// hangTimeout ends the process if a call of the engine never returns.
	hangTimeout = 5 * time.Minute
)

// tracedWorlds lists the history generators. The seed selects one of them, round-robin.
var tracedWorlds = []func(*rapid.T){
	anyHistory, retriedHistory, twoRunsHistory, previewedHistory, batchHistory,
	wideHistory, wideHistory, wideHistory, wideHistory, wideHistory,
}

// TestTraceHistories records the histories of HISTORY_SEEDS (7, or 0-999) for tools/same-histories. It writes a line with seed and
// hash for each history to the file HISTORY_HASHES, and their full text to the file HISTORY_TEXT. With HISTORY_CHECKS=1 the worlds
// also check their invariants.
func TestTraceHistories(t *testing.T) {
	seeds := os.Getenv("HISTORY_SEEDS")
	if seeds == "" {
		return
	}
	var first, last int
	if n, err := fmt.Sscanf(seeds, "%d-%d", &first, &last); n == 1 {
		last = first
	} else if err != nil {
		t.Fatalf("HISTORY_SEEDS is %q; want a seed or a range such as 0-999", seeds)
	}
	hashes, texts := traceFile(t, "HISTORY_HASHES"), traceFile(t, "HISTORY_TEXT")
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	tr := trace{checks: noChecks}
	if os.Getenv("HISTORY_CHECKS") != "" {
		tr.checks = allChecks
	}
	for seed := first; seed <= last; seed++ {
		failure := tr.play(seed)
		hash := sha256.Sum256(tr.text)
		hashes("%d %x%s\n", seed, hash[:12], failure)
		texts("%s", tr.text)
	}
}

// traceFile returns a function that prints to the file named by an environment variable, if that variable is set.
func traceFile(t *testing.T, variable string) func(format string, args ...any) {
	if os.Getenv(variable) == "" {
		return func(string, ...any) {}
	}
	file, err := os.Create(os.Getenv(variable))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return func(format string, args ...any) {
		if _, err := fmt.Fprintf(file, format, args...); err != nil {
			t.Fatal(err)
		}
	}
}

// trace is the text of one history: everything that entered and left its engines. Adding to a nil trace does nothing.
type trace struct {
	checks   checkLevel
	text     []byte
	lines    int
	specSeed int                           // the seed of the next playbook
	parsed   map[string]*playbook.Playbook // by text
}

// tracing is the trace of the history that is being played, if there is one.
var tracing *trace

var address = regexp.MustCompile(`0x[0-9a-f]+`)

// play replaces the trace with the history of a seed. A panic or a failed check ends the history; play returns its first line.
func (tr *trace) play(seed int) (failure string) {
	world, block := seed%len(tracedWorlds), historiesPerSpec*len(tracedWorlds)
	if tr.parsed == nil || seed%block == 0 {
		tr.parsed = map[string]*playbook.Playbook{}
	}
	tr.text, tr.lines, tr.specSeed = tr.text[:0], 0, -1-2*(seed-seed%block+world) // a world draws at most two playbooks
	tracing = tr
	defer func() { tracing = nil }()
	defer time.AfterFunc(hangTimeout, func() {
		debug.SetTraceback("all")
		panic(fmt.Sprintf("history %d hangs", seed))
	}).Stop()
	rapid.Custom(func(t *rapid.T) bool {
		defer func() {
			if cause := recover(); cause != nil {
				line, _, _ := strings.Cut(fmt.Sprint(cause), "\n")
				failure = " FAILED " + address.ReplaceAllString(line, "0x")
				tr.addText("end", failure)
				if testing.Verbose() {
					fmt.Printf("history %d: %v\n%s", seed, cause, debug.Stack())
				}
			}
		}()
		tracedWorlds[world](t)
		return true
	}).Example(seed)
	return failure
}

// drawSpec draws the spec of a history's playbook.
func drawSpec(t *rapid.T, spec func(*rapid.T) string) string {
	if tracing == nil {
		return spec(t)
	}
	tracing.specSeed--
	return rapid.Custom(spec).Example(tracing.specSeed)
}

// parse parses a playbook once for the histories that share it.
func (tr *trace) parse(t tb, text string) *playbook.Playbook {
	if tr == nil {
		return parse(t, text)
	}
	if tr.parsed[text] == nil {
		tr.parsed[text] = parse(t, text)
	}
	return tr.parsed[text]
}

func (tr *trace) addText(label, text string) {
	tr.text = fmt.Appendf(tr.text, "%s\n%s\n", label, text)
}

// add adds a line with a value.
func (tr *trace) add(label string, value any) {
	if tr == nil {
		return
	}
	if tr.lines++; tr.lines > maxTraceLines {
		panic("the history does not end")
	}
	tr.text = append(append(tr.text, label...), ' ')
	tr.text = append(appendAny(tr.text, value), '\n')
}

// addSorted adds a line for each value, and sorts these lines.
func addSorted[T any](tr *trace, label string, values []T) {
	from := len(tr.text)
	for i := range values {
		tr.add(label, &values[i])
	}
	if len(values) > 1 {
		lines := slices.SortedFunc(bytes.Lines(tr.text[from:]), bytes.Compare)
		copy(tr.text[from:], bytes.Join(lines, nil))
	}
}

func (tr *trace) addInput(input policy.Input) {
	switch in := input.(type) {
	case policy.Facts:
		tr.add("> Facts", []any{in.Key, in.Nodes})
	case policy.LockAnswer:
		tr.add("> LockAnswer", []any{in.Group, in.Answer})
	default:
		tr.add("> "+reflect.TypeOf(input).Name(), input)
	}
}

func (tr *trace) addCommit(commit record.Commit) {
	if commit.Empty() {
		return
	}
	tr.add("  run", &commit.Run)
	addSorted(tr, "  node", commit.Nodes)
	for i := range commit.Events {
		tr.add("  event", &commit.Events[i])
	}
	commit.Run, commit.Nodes, commit.Events = record.Run{}, nil, nil
	tr.add("  commit", &commit)
}

func (tr *trace) addEffects(effects policy.Effects) {
	requests := slices.Clone(effects.RequestFacts)
	for i := range requests {
		requests[i].ID, requests[i].Nodes = 0, slices.Sorted(slices.Values(requests[i].Nodes))
	}
	addSorted(tr, "  start", effects.StartActions)
	addSorted(tr, "  stop", effects.StopActions)
	addSorted(tr, "  abandon", effects.AbandonActions)
	addSorted(tr, "  request", requests)
	addSorted(tr, "  cancel", effects.CancelFacts)
	addSorted(tr, "  lock", effects.LockNodes)
	addSorted(tr, "  unsettled", effects.UnsettledNodes)
	addSorted(tr, "  unlock", effects.UnlockNodes)
	tr.add("  effects", struct {
		WithdrawLocks, EnterQueue, LeaveQueue, Continue bool
		WakeAt                                          *time.Time
	}{effects.WithdrawLocks, effects.EnterQueue, effects.LeaveQueue, effects.Continue, effects.WakeAt})
}

// watchedEngine traces the calls of an engine. It can also check that an Apply changes nothing that readers share.
type watchedEngine struct {
	*policy.Engine
	t      tb
	shared map[string]sharedRecord // by node; "" is the run
	recent []string                // the records of the last commit
	buffer []byte

	checksSharing bool
}

// sharedRecord is a reader's copy of a record, together with the record's text at the time of the commit.
type sharedRecord struct {
	record any
	text   []byte
}

func watch(t tb, engine *policy.Engine) *watchedEngine {
	return &watchedEngine{Engine: engine, t: t, shared: map[string]sharedRecord{}}
}

func (e *watchedEngine) Resume(now time.Time) (record.Commit, policy.Effects) {
	tracing.add("resume "+e.Run().ID, now)
	commit, effects := e.Engine.Resume(now)
	e.decided(commit, effects)
	return commit, effects
}

func (e *watchedEngine) Apply(now time.Time, inputs []policy.Input) (record.Commit, policy.Effects, map[int]*record.RejectedError) {
	if tracing != nil {
		tracing.add("apply "+e.Run().ID, now)
		for _, input := range inputs {
			tracing.addInput(input)
			if weight := e.Weight(input); weight > 0 {
				tracing.add("  weight", weight)
			}
		}
	}
	commit, effects, rejected := e.Engine.Apply(now, inputs)
	for i := range inputs {
		if rejected[i] != nil {
			tracing.add("  rejected", []any{i, rejected[i]})
		}
	}
	e.decided(commit, effects)
	return commit, effects, rejected
}

func (e *watchedEngine) decided(commit record.Commit, effects policy.Effects) {
	if tracing != nil {
		tracing.addCommit(commit)
		tracing.addEffects(effects)
	}
	if !e.checksSharing {
		return
	}
	for _, name := range e.recent {
		e.checkShared(name)
	}
	if e.recent = e.recent[:0]; commit.Empty() {
		return
	}
	e.share("", run.Snapshot(commit.Run))
	for _, n := range commit.Nodes {
		e.share(n.Node, nodeSnapshot(n))
	}
}

// share gives readers the next version of a record. Each version is checked after the next Apply, and when it is replaced.
func (e *watchedEngine) share(name string, next any) {
	e.checkShared(name)
	e.shared[name] = sharedRecord{next, appendAny(e.shared[name].text[:0], next)}
	e.recent = append(e.recent, name)
}

func (e *watchedEngine) checkShared(name string) {
	shared, ok := e.shared[name]
	if e.buffer = appendAny(e.buffer[:0], shared.record); ok && !bytes.Equal(e.buffer, shared.text) {
		e.t.Fatalf("a record that readers share has changed in place\nfrom %s\nto   %s", shared.text, e.buffer)
	}
}

// nodeSnapshot copies as much of a node's record as a runner copies for readers.
func nodeSnapshot(n record.RunNode) record.RunNode {
	n.Stages, n.Actions, n.History = slices.Clone(n.Stages), slices.Clone(n.Actions), slices.Clip(n.History)
	return n
}
