package playbook

import (
	"slices"
	"strings"
	"unicode"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// step parses a step of a stage. The argument `names` maps the name of each earlier step to its line number.
func (w *walk) step(v yamltree.Value, index int, names map[string]int, health *Health) Step {
	s := Step{}
	o, ok := w.Object(v, stepKeys)
	if !ok {
		return s
	}
	defer o.End()
	s.Name = w.name(o.Get("name"), names)
	s.Always, s.Sleep = o.Bool("always"), o.Duration("sleep")
	if o.Given("sleep") {
		s.When = w.exprs.Expr(o.Get("when"), expr.ForNode, index)
		for _, key := range []string{"action", "args", "expect", "timeout", "retry", "on_unknown", "wait_for", "lost_after"} {
			if o.Given(key) {
				w.Add(o.Key(key), yamltree.CodeBadValue, "cannot be given together with sleep; remove it, or sleep in a step of its own")
			}
		}
		return s
	}
	waits := o.Given("wait_for") && !slices.Contains(o.mapping.Keys(), "action")
	if !waits {
		s.Action = w.action(o.mapping.Need("action", "a step needs an action, or wait_for or sleep if it only waits"))
	}
	if v := o.Get("args"); v.Given() {
		s.Args = w.exprs.Template(v, index)
	}
	s.When = w.exprs.Expr(o.Get("when"), expr.ForNode, index)
	s.Expect = w.exprs.Expr(o.Get("expect"), expr.ForExpect, index)
	s.Timeout = o.Duration("timeout")
	s.Retry = w.retry(o.Get("retry"))
	s.OnUnknown = choice[OnUnknown](o, "on_unknown")
	if s.OnUnknown == UnknownHealth && health == nil {
		w.Add(o.Get("on_unknown"), yamltree.CodeBadValue, "health requires a health check, but the stage has health: none")
	}
	s.WaitFor = w.waitFor(o.Get("wait_for"), index)
	s.LostAfter = o.Duration("lost_after")
	if waits {
		w.refuseKeys(v, "needs an action, but this step only waits", "args", "expect", "retry", "on_unknown", "lost_after")
		if s.WaitFor != nil && s.WaitFor.Kind != EffectTrue && !s.IsHold() {
			w.Add(o.Get("wait_for"), yamltree.CodeBadValue, "the %s may be over before this step begins; move wait_for to the step whose action causes it", s.WaitFor)
		}
	}
	if !o.Given("wait_for") && reboots(s.Action) {
		w.advice.Add(o.Get("action"), codeNoWaitFor, "a command that starts a reboot returns before the machine goes down, and the node still looks healthy; "+
			"write wait_for: reboot, so that nothing follows before it has booted again")
	}
	if s.Expect != nil && !expr.ReadsVerdict(s.Expect) {
		w.advice.Add(o.Get("expect"), codeUncheckedExit, "this expression alone decides whether the action succeeded, so a command that fails or is killed may count as done; "+
			"write result.exit_code == 0 && (…), or !has(result.error) && (…) if the action is not a command")
	}
	if health == nil && restarts(s.Action) {
		w.advice.Add(o.Get("action"), codeUnprotected, "the stage has health: none, so it may take down all nodes one after the other; leave out health: none")
	}
	return s
}

// refuseKeys reports a problem for each of the named keys that the step sets.
func (w *walk) refuseKeys(step yamltree.Value, why string, names ...string) {
	for _, name := range names {
		if v := step.Child(name); v.Given() {
			w.Add(v, yamltree.CodeBadValue, "%s; remove it", why)
		}
	}
}

// aboutReboots lists words that suggest that an action does not itself reboot, such as "check" in check-reboot.
var aboutReboots = []string{"check", "needed", "required", "pending", "if", "cancel", "no", "without", "before", "after", "prepare", "pre", "post"}

// reboots guesses from its name whether an action reboots the machine.
func reboots(action string) bool { return does(action, "reboot") }

// restarts guesses from its name whether an action restarts or reboots something.
func restarts(action string) bool { return does(action, "restart") || reboots(action) }

func does(action, what string) bool {
	words := strings.FieldsFunc(strings.ToLower(action[strings.LastIndexByte(action, '/')+1:]), func(r rune) bool { return !unicode.IsLetter(r) })
	return slices.Contains(words, what) && !slices.ContainsFunc(words, func(word string) bool { return slices.Contains(aboutReboots, word) })
}

// waitFor reads what a step waits for: an effect by its name, or an expression.
func (w *walk) waitFor(v yamltree.Value, index int) *WaitFor {
	switch {
	case !v.Given():
		return nil
	case !v.IsString():
		w.WrongType(v, `restart, reboot, or an expression such as 'node.store_version != before.store_version'`)
		return nil
	case slices.Contains(effects, v.Text()), v.Text() == string(EffectRelease):
		return &WaitFor{Kind: Effect(v.Text())}
	case !notWords.MatchString(v.Text()) && strings.TrimSpace(v.Text()) != "":
		w.Add(v, yamltree.CodeBadValue, "must be restart, reboot, or an expression such as 'node.store_version != before.store_version', not %s%s",
			yamltree.Quote(v.Text()), effectHint(v.Text()))
		return nil
	}
	return &WaitFor{Kind: EffectTrue, Expr: w.exprs.Expr(v, expr.ForEffect, index)}
}

// effectHint suggests an effect or another key for a text that is neither an effect nor an expression.
func effectHint(text string) string {
	for _, word := range append([]string{text}, strings.Fields(text)...) {
		if near := spelling.Nearest(word, effects); near != "" {
			return "; did you mean " + near + "?"
		}
	}
	if _, err := yamltree.ParseDuration(text); err == nil {
		return "; to let time pass, add a step with sleep, or give the stage a batch_pause"
	}
	if text == "none" {
		return "; to wait for nothing, remove the key"
	}
	return ""
}

func (w *walk) action(v yamltree.Value) string {
	text, ok := w.String(v, maxLine)
	switch {
	case !ok:
	case strings.Contains(text, "${"):
		w.Add(v, yamltree.CodeBadValue, "cannot contain an expression; to choose between actions, write several steps with when")
	case !actionKind.MatchString(text):
		w.Add(v, yamltree.CodeBadValue, "%s is not a valid action; write for example restart", yamltree.Quote(text))
	case strings.HasPrefix(text, record.ActionPrefix) && !slices.Contains(record.BuiltinActions, text):
		w.advice.Add(v, codeUnknownBuiltin, "there is no built-in action %s, so a run would be refused%s", yamltree.Quote(text), builtinHint(text))
	}
	return text
}

// builtinHint suggests the built-in action whose name is closest. It compares the names without their common prefix.
func builtinHint(action string) string {
	var names []string
	for _, known := range record.BuiltinActions {
		names = append(names, strings.TrimPrefix(known, record.ActionPrefix))
	}
	if near := spelling.Nearest(strings.TrimPrefix(action, record.ActionPrefix), names); near != "" {
		return "; did you mean " + record.ActionPrefix + near + "?"
	}
	return ""
}

func (w *walk) retry(v yamltree.Value) Retry {
	o := w.defaults(retryKeys)
	if v.Given() {
		o, _ = w.Object(v, retryKeys)
		defer o.End()
	}
	retry := Retry{Attempts: o.Int("attempts"), Backoff: o.Duration("backoff"), MaxBackoff: o.Duration("max_backoff")}
	if !o.Given("max_backoff") {
		retry.MaxBackoff = max(retry.MaxBackoff, retry.Backoff)
	}
	if retry.MaxBackoff < retry.Backoff {
		w.Add(o.Key("max_backoff"), yamltree.CodeBadValue, "must be at least the backoff (%s)", yamltree.FormatDuration(retry.Backoff))
	}
	return retry
}
