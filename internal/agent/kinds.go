package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/journal"
	"github.com/replicante-io/playbooks/internal/agent/output"
	"github.com/replicante-io/playbooks/record"
)

// execution runs an action until the action finishes or ctx ends, and returns the final state.
type execution func(ctx context.Context, t *task) wire.State

// prepare validates a request, and returns the function that executes it.
func (a *Agent) prepare(setup *Setup, request wire.ActionRequest) (execution, error) {
	limit, err := readTimeout(request.Metadata)
	if err != nil {
		return nil, err
	}
	if err := wire.CheckJSON(request.Args); err != nil {
		return nil, invalid("args cannot be accepted: %s", err)
	}
	for key, value := range request.Metadata {
		if strings.IndexByte(key+value, 0) >= 0 {
			return nil, invalid("metadata %q contains a NUL character", key)
		}
	}
	switch request.Kind {
	case "":
		return nil, invalid("kind is required")
	case wire.KindSuccess:
		return testSuccess, nil
	case wire.KindFail:
		return testFail, nil
	case wire.KindLoop:
		return a.prepareLoop(request, limit)
	}
	if builtin, known := a.cfg.Builtins[request.Kind]; known {
		return a.prepareBuiltin(builtin, request, limit)
	}
	name, external := strings.CutPrefix(request.Kind, wire.KindExternalPrefix)
	command, configured := setup.Actions[name]
	if !external || !configured {
		return nil, invalid("this agent has no action %q", request.Kind)
	}
	if request.Metadata[wire.MetaEffect] == string(record.EffectNone) && record.Effect(command.Effect).TakesOut() {
		return nil, invalid("the effect of action %s has changed from none to %s since the run prepared the step, so retry the node", name, command.Effect)
	}
	if _, err := argEnvironment(request.Args); err != nil {
		return nil, err
	}
	refs, err := readSecretRefs(request)
	if err != nil {
		return nil, err
	}
	secrets := make([]string, len(refs))
	for i := range refs {
		secrets[i] = refs[i].Path
	}
	if _, err := command.Args.Fill(command.Command, request.Args, secrets); err != nil {
		return nil, invalid("%s", err)
	}
	if limit == 0 || command.Timeout > 0 && command.Timeout < limit {
		limit = command.Timeout
	}
	return func(ctx context.Context, t *task) wire.State {
		if err := command.checkGiven(request.Kind, refs); err != nil {
			return wire.State{Phase: wire.PhaseFailed, Error: failureOf(wire.CodeSecret, err)}
		}
		return withTimeout(ctx, limit, func(ctx context.Context) wire.State {
			return a.runCommand(ctx, t, command, refs)
		})
	}, nil
}

// Kinds returns the sorted list of the action kinds and features that this agent supports.
func (a *Agent) Kinds() []string {
	kinds := []string{wire.KindSuccess, wire.KindFail, wire.KindLoop, wire.FeatureSecrets}
	for name, command := range a.Setup().Actions {
		kinds = append(kinds, wire.KindExternalPrefix+name)
		if len(command.Args) > 0 {
			kinds = append(kinds, wire.FeatureArgsPrefix+name)
		}
	}
	if a.cfg.Predict != nil {
		kinds = append(kinds, record.FeatureStartCheck, record.FeaturePostpone)
	}
	if a.cfg.PredictAfter != nil {
		kinds = append(kinds, record.FeatureUnpredicted, record.FeatureAnnounced, record.FeatureDataLoss)
	}
	if a.cfg.CheckSeries != nil {
		kinds = append(kinds, record.FeatureSeries)
	}
	if a.cfg.Settings != nil {
		kinds = append(kinds, record.FeatureSettings)
	}
	for kind := range a.cfg.Builtins {
		kinds = append(kinds, kind)
		if slices.Contains(record.AptActions, kind) { // a leader of release 1 withholds skip_failed_sources from an agent without this feature
			kinds = append(kinds, record.FeaturePrefix+"apt_failures")
		}
	}
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

// arguments returns each command's declared arguments, by kind. It omits commands without arguments.
func (a *Agent) arguments() map[string]map[string]wire.Argument {
	all := map[string]map[string]wire.Argument{}
	for action, command := range a.Setup().Actions {
		if len(command.Args) == 0 {
			continue
		}
		declared := map[string]wire.Argument{}
		for name, argument := range command.Args {
			declared[name] = wire.Argument(argument)
		}
		all[wire.KindExternalPrefix+action] = declared
	}
	return all
}

// Effects returns the declared effect of each action, or nil if there are none. Configured commands are keyed by name, and built-in
// actions by kind.
func (a *Agent) Effects() map[string]string {
	effects := map[string]string{}
	for name, command := range a.Setup().Actions {
		if command.Effect != "" {
			effects[name] = command.Effect
		}
	}
	for kind, builtin := range a.cfg.Builtins {
		effects[kind] = string(builtin.Effect)
	}
	if len(effects) == 0 {
		return nil
	}
	return effects
}

// startsProcesses reports whether actions of a kind may start processes and produce output.
func startsProcesses(kind string) bool {
	return kind != "" && !wire.IsTest(kind)
}

func readTimeout(metadata map[string]string) (time.Duration, error) {
	given, ok := metadata[wire.MetaTimeout]
	if !ok {
		return 0, nil
	}
	limit, err := time.ParseDuration(given)
	if err != nil || limit <= 0 {
		return 0, invalid("metadata %s: %q is not a valid duration such as 30s", wire.MetaTimeout, given)
	}
	return limit, nil
}

func withTimeout(ctx context.Context, limit time.Duration, run func(context.Context) wire.State) wire.State {
	if limit <= 0 {
		return run(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, &timeoutError{limit})
	defer cancel()
	return run(ctx)
}

// stopped returns the final state of an action whose context has ended.
func stopped(ctx context.Context) wire.State {
	cause := context.Cause(ctx)
	code := wire.CodeLost
	var kill *killError
	var timeout *timeoutError
	switch {
	case errors.As(cause, &kill):
		code = kill.code
	case errors.As(cause, &timeout):
		code = wire.CodeTimeout
	}
	return wire.State{Phase: wire.PhaseFailed, Error: failure(code, cause.Error())}
}

func testSuccess(context.Context, *task) wire.State { return wire.State{Phase: wire.PhaseDone} }

func testFail(context.Context, *task) wire.State {
	return wire.State{Phase: wire.PhaseFailed, Error: failure(wire.CodeFailed, "this action always fails")}
}

const (
	maxLoopCount = 1_000_000
	maxLoopDelay = time.Hour
)

// prepareLoop prepares the test.loop action, which counts to args.count and sleeps for args.delay before each number. The action
// prints every number, and keeps the latest number in its payload.
func (a *Agent) prepareLoop(request wire.ActionRequest, limit time.Duration) (execution, error) {
	args := struct {
		Count *int64  `json:"count"`
		Delay *string `json:"delay"`
	}{}
	if len(request.Args) > 0 {
		decoder := json.NewDecoder(bytes.NewReader(request.Args))
		decoder.DisallowUnknownFields()
		err := decoder.Decode(&args)
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
			return nil, invalid("args.%s cannot be a %s: the arguments of %s must have the form {count: 10, delay: 1s}", wrong.Field, wrong.Value, wire.KindLoop)
		}
		if err != nil {
			return nil, invalid("the arguments of %s must have the form {count: 10, delay: 1s}: %s", wire.KindLoop, err)
		}
	}
	count, delay := int64(10), time.Second
	if args.Count != nil {
		count = *args.Count
	}
	if count < 0 || count > maxLoopCount {
		return nil, invalid("args.count is %d; it must be from 0 to %d", count, maxLoopCount)
	}
	if args.Delay != nil {
		var err error
		if delay, err = time.ParseDuration(*args.Delay); err != nil || delay < 0 || delay > maxLoopDelay {
			return nil, invalid("args.delay: %q is not a duration from 0s to %s", *args.Delay, maxLoopDelay)
		}
	}
	return func(ctx context.Context, t *task) wire.State {
		return withTimeout(ctx, limit, func(ctx context.Context) wire.State { return a.loop(ctx, t, count, delay) })
	}, nil
}

func (a *Agent) loop(ctx context.Context, t *task, count int64, delay time.Duration) wire.State {
	payload := func(n int64) json.RawMessage {
		return json.RawMessage(fmt.Sprintf(`{"count":%d,"target":%d}`, n, count))
	}
	var writer *output.Writer
	if a.outputs != nil {
		writer = a.outputs.Create(t.id)
		defer writer.Close()
	}
	timer := time.NewTimer(delay)
	defer timer.Stop()
	for n := range count {
		select {
		case <-ctx.Done():
			state := stopped(ctx)
			state.Payload = payload(n)
			return state
		case <-timer.C:
		}
		timer.Reset(delay)
		if writer != nil {
			writer.Write(wire.Stdout, fmt.Appendf(nil, "count %d of %d\n", n+1, count))
		}
		_ = a.update(t, false, func(e *journal.Entry) { e.Action.State.Payload = payload(n + 1) })
	}
	return wire.State{Phase: wire.PhaseDone, Payload: payload(count)}
}
