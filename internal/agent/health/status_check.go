package health

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// explainSteps limits the evaluation steps that explain() may use for one fact.
const explainSteps = 100_000

// statusCheck holds one round of readings, and the facts that the expressions computed from them.
type statusCheck struct {
	readings []*reading
	results  []result // one result per reading
	vars     expr.Vars
	secrets  agent.Secrets
	facts    []fact
}

// fact is the result of an expression.
type fact struct {
	config.Fact
	value   any    // has the same format as a value in a probe's output
	unknown string // why there is no value, or ""
	mistake bool   // true if the expression failed, unless the cause was a missing value
}

func (sc *statusCheck) evaluate(written config.Fact) fact {
	f := fact{Fact: written}
	value, err := f.Expr.Value(sc.vars)
	if err == nil {
		f.value, err = sc.printed(f, value)
	}
	if err == nil {
		return f
	}
	f.mistake = !errors.Is(err, expr.ErrAbsent)
	why := sc.secrets.Line(err.Error())
	if _, secret := sc.sources(f); f.mistake && secret {
		why = "the expression fails on a text that contains a secret"
	}
	for i, r := range sc.readings {
		if !f.mistake && sc.results[i].problem != nil && strings.HasPrefix(err.Error(), r.name+".") {
			why = sc.problem(i)
		}
	}
	f.unknown = "health." + f.Key + " is not known: " + why
	return f
}

// printed converts the result of an expression to the form of a probe's output, and validates it by the same rules.
func (sc *statusCheck) printed(f fact, value any) (any, error) {
	switch v := value.(type) {
	case nil:
		return nil, errors.New("it is null")
	case time.Duration:
		value = yamltree.FormatDuration(v)
	case bool:
		if f.Key == "status" {
			value = map[bool]string{true: wire.StatusHealthy, false: wire.StatusUnhealthy}[v]
		} else if f.Key == "unsafe_to_stop" && v {
			value = sc.explain(f)
		}
	}
	alone := map[string]any{f.Key: value}
	if strings.HasPrefix(f.Key, "attributes.") {
		alone = map[string]any{"attributes": alone}
	}
	_, err := agent.InfoOf(alone, sc.secrets)
	return value, err
}

// sources returns the errors of the readings that an expression uses, and whether any of those readings contains a secret.
func (sc *statusCheck) sources(f fact) (problems string, secret bool) {
	for i, r := range sc.readings {
		if got := sc.results[i]; expr.Mentions(f.Expr, r.name) {
			secret = secret || got.secret
			if got.problem != nil {
				problems = agent.JoinReasons(problems, sc.problem(i))
			}
		}
	}
	return problems, secret
}

// problem says why a reading has failed.
func (sc *statusCheck) problem(i int) string {
	return "reading " + sc.readings[i].name + ": " + sc.secrets.Line(sc.results[i].problem.Error())
}

// explain lists the values that determined a fact. It never returns "".
func (sc *statusCheck) explain(f fact) string {
	var values []string
	problems, secret := sc.sources(f)
	if !secret { // a quoted value could contain part of the secret, which masking would miss
		for _, read := range f.Expr.Explain(sc.vars, new(explainSteps)).Readings {
			if read.Value != nil {
				values = append(values, fmt.Sprintf("%s is %#v", read.Name, read.Value))
			}
		}
	}
	if len(values) == 0 {
		values = []string{"the expression says so"}
	}
	return agent.JoinReasons("health."+f.Key+": "+sc.secrets.Line(strings.Join(values, ", ")), problems)
}
