package playbook

import (
	"slices"

	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// stage parses a stage. The argument `names` maps the name of each earlier stage to its line number.
func (w *walk) stage(v yamltree.Value, index int, names map[string]int) Stage {
	s := Stage{Batch: []Amount{{Count: 1}}, OnFailure: FailureAbort}
	o, ok := w.Object(v, stageKeys)
	if !ok {
		return s
	}
	defer o.End()
	s.Name = w.name(o.Get("name"), names)
	s.Targets = w.exprs.Expr(o.Get("targets"), expr.ForNode, index)
	s.OrderBy = w.exprs.Expr(o.Get(w.named(o, "order_by", "order")), expr.ForOrder, index)
	if key := w.named(o, "groups", "within"); key == "within" {
		s.Groups = &Groups{By: w.exprs.Expr(o.Get(key), expr.ForGroup, index), AtOnce: Amount{Count: 1}}
	} else if v := o.Get(key); v.Given() {
		s.Groups = w.groups(v, index)
	}
	if o.Given("pick") {
		s.Pick = w.pick(o)
	}
	s.AllowEmpty = o.Bool("allow_empty")
	s.Batch = w.sizes(o, "batch", w.batchSize)
	s.MaxFailures = o.Amount("max_failures")
	if o.Given("max_unavailable") {
		s.MaxUnavailable = new(o.Amount("max_unavailable"))
	}
	s.MinHealthyCopies = o.Int("min_healthy_copies")
	if v := o.Get("guard"); v.Given() {
		s.Guard = w.guard(v, index)
	}
	s.Approval = w.approval(o, index)
	s.Health = w.health(o.Get("health"), index)
	if s.Health == nil && o.Given("min_healthy_copies") {
		w.Add(o.Key("min_healthy_copies"), yamltree.CodeBadValue, "requires a health check, but the stage has health: none, which says that its steps take no copy out of service")
	}
	s.Spread = w.spread(o, &s)
	names = map[string]int{} // from here on, the map contains step names
	steps := func(key string) (steps []Step) {
		o.List(key, func(_ int, v yamltree.Value) {
			steps = append(steps, w.step(v, index, names, s.Health))
		})
		return steps
	}
	s.Steps = steps("steps")
	s.BatchPause = w.pacedTime(o.Get(w.named(o, "batch_pause", "pause")), "batch_pause", 0)
	s.paces, w.paces = w.paces, nil
	s.Rollback = steps("rollback")
	w.rollback = w.rollback || o.Given("rollback")
	s.OnFailure = w.onFailure(o)
	s.Always = o.Bool("always")
	if s.Always {
		w.always(o, &s)
	}
	return s
}

// spread parses the key "spread". Its promise holds only if each batch is healthy before the next batch opens.
func (w *walk) spread(stage *object, s *Stage) bool {
	switch {
	case !stage.Bool("spread"):
		return false
	case s.Health == nil:
		w.Add(stage.Key("spread"), yamltree.CodeBadValue, "requires a health check, but the stage has health: none")
	case s.Groups != nil && s.Groups.AtOnce != Amount{Count: 1}:
		w.Add(stage.Key("spread"), yamltree.CodeBadValue, "cannot keep the batches of several groups apart; remove groups.at_once")
	}
	return true
}

// named handles a key that was renamed. It returns whichever name the stage uses: the current name or the earlier one.
func (w *walk) named(stage *object, key, earlier string) string {
	switch {
	case !slices.Contains(stage.mapping.Keys(), earlier):
		return key
	case stage.Given(earlier) && stage.Given(key):
		w.Add(stage.Key(earlier), yamltree.CodeBadValue, "is the earlier name of %s, and the two cannot be given together; remove it", key)
		return key
	}
	return earlier
}

// pick parses the key "pick". A plain number sets both count and at_least.
func (w *walk) pick(stage *object) *Pick {
	v := stage.Get("pick")
	if !v.IsMapping() {
		if !v.IsInt() {
			w.WrongType(v, "a count such as 3, or a mapping such as {count: 3, at_least: 1}")
			return &Pick{}
		}
		count := stage.Int("pick")
		return &Pick{Count: count, AtLeast: count}
	}
	o, _ := w.Object(v, pickKeys)
	defer o.End()
	count := o.Int("count")
	pick := &Pick{Count: count, AtLeast: count}
	if o.Given("at_least") {
		pick.AtLeast = o.Int("at_least")
		if pick.Count > 0 && pick.AtLeast > pick.Count {
			w.Add(o.Get("at_least"), yamltree.CodeBadValue, "must not be more than count, which is %d", pick.Count)
		}
	}
	return pick
}

// groups reads how the nodes of a stage are grouped.
func (w *walk) groups(v yamltree.Value, index int) *Groups {
	g := &Groups{}
	o, ok := w.Object(v, groupKeys)
	if !ok {
		return g
	}
	defer o.End()
	g.By = w.exprs.Expr(o.Get("by"), expr.ForGroup, index)
	g.AtOnce = o.Amount("at_once")
	return g
}

// sizes parses a single size or a list of sizes. It calls size() to parse each value.
func (w *walk) sizes(stage *object, key string, size func(v yamltree.Value, index int) Amount) (sizes []Amount) {
	switch v := stage.Get(key); {
	case !v.Given():
		return []Amount{stage.Amount(key)}
	case !v.IsList():
		return []Amount{size(v, 0)}
	}
	stage.List(key, func(i int, v yamltree.Value) { sizes = append(sizes, size(v, i)) })
	return sizes
}

// size parses a literal size, which cannot refer to a param.
func (w *walk) size(v yamltree.Value, _ int) Amount {
	size, _ := w.amount(v, sizeValue)
	return size
}

// guard parses a guard. A plain string is short for {check: …}.
func (w *walk) guard(v yamltree.Value, index int) *Guard {
	o := w.defaults(guardKeys)
	check := v
	if v.IsMapping() {
		o, _ = w.Object(v, guardKeys)
		defer o.End()
		check = o.Get("check")
	}
	g := &Guard{Check: w.check(check, expr.ForGuard, index), Timeout: o.Duration("timeout"), OnTimeout: choice[OnTimeout](o, "on_timeout")}
	if w.firstDefaults && !o.Given("on_timeout") {
		g.OnTimeout = TimeoutPause
	}
	return g
}

// health parses the health check of a stage, and returns nil for "none". Any other string is short for {check: …}.
func (w *walk) health(v yamltree.Value, index int) *Health {
	o := w.defaults(healthKeys)
	check := v
	switch {
	case v.IsString() && v.Text() == "none":
		return nil
	case v.IsMapping():
		o, _ = w.Object(v, healthKeys)
		defer o.End()
		check = o.Get("check")
	case v.Given() && !(v.IsString() && notOneWord.MatchString(v.Text())):
		w.WrongType(v, "none, a check such as 'node.status == \"HEALTHY\"', or a mapping such as {timeout: 2m}")
		return nil
	}
	h := &Health{Check: w.check(check, expr.ForNode, index), Timeout: o.Duration("timeout"), Interval: o.Duration("interval")}
	if o.Get("settle").IsList() {
		o.List("settle", func(i int, v yamltree.Value) {
			if settle := w.pacedTime(v, "settle", i); i == 0 {
				h.Settle = settle
			} else {
				h.LaterSettles = append(h.LaterSettles, settle)
			}
		})
	} else if v := o.Get("settle"); namesParam(v) {
		h.Settle = w.pacedTime(v, "settle", 0)
	} else {
		h.Settle = o.Duration("settle")
	}
	if !o.Given("settle") {
		h.Settle = min(h.Settle, (h.Timeout / 2).Truncate(minDuration))
	}
	if h.LongestSettle() >= h.Timeout {
		remedy := "increase timeout"
		if slices.ContainsFunc(w.paces, func(p pace) bool { return p.key == "settle" }) {
			remedy += ", or lower the longest time that its param allows"
		}
		w.Add(o.Key("settle"), yamltree.CodeBadValue, "must be shorter than the timeout (%s), or the check can never pass; %s", yamltree.FormatDuration(h.Timeout), remedy)
	}
	return h
}

// onFailure reads what happens when a stage has failed.
func (w *walk) onFailure(stage *object) OnFailure {
	policy := choice[OnFailure](stage, "on_failure")
	v := stage.Get("on_failure")
	switch {
	case policy == FailureRollback && !stage.Given("rollback"):
		w.Add(v, yamltree.CodeMissing, "rollback requires rollback steps; add a rollback list to the stage")
	case policy == FailureRollbackRun && !w.rollback:
		w.Add(v, yamltree.CodeMissing, "rollback_run requires rollback steps; add a rollback list to this stage or to one before it")
	}
	return policy
}

// always validates a cleanup stage, which runs at the end regardless of the outcome. It rejects keys that could keep the stage from
// running, and keys that only concern later stages.
func (w *walk) always(o *object, s *Stage) {
	for _, key := range []string{"rollback", "pick", "guard", "approval", "confirmation", "min_healthy_copies", "spread"} {
		v := o.Get(key)
		if !v.Given() || (key == "approval" || key == "confirmation") && (s.Approval == nil || s.Approval.key() != key) {
			continue
		}
		w.Add(o.Key(key), yamltree.CodeBadValue, "a stage marked \"always\" runs even after a failure, and cannot have %s; remove it", key)
	}
	switch v := o.Get("on_failure"); {
	case !v.Given():
		s.OnFailure = FailureContinue
	case s.OnFailure != FailureAbort && s.OnFailure != FailureContinue:
		w.Add(v, yamltree.CodeBadValue, "must be continue or abort in a stage with always")
	}
}

// someStage checks that at least one stage is not a cleanup stage.
func (w *walk) someStage(v yamltree.Value, stages []Stage) {
	if len(stages) > 0 && !slices.ContainsFunc(stages, func(s Stage) bool { return !s.Always }) {
		w.Add(v, yamltree.CodeBadValue, "a playbook needs at least one stage that is not marked \"always\"")
	}
}
