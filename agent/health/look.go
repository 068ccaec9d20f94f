package health

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/expr"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// explainSteps bounds the work of one explanation.
const explainSteps = 100_000

// look is all readings at one time, and what the expressions make of them.
type look struct {
	readings []*reading
	results  []result // of each reading
	vars     expr.Vars
	secrets  agent.Secrets
	facts    []fact
}

// fact is the result of an expression.
type fact struct {
	config.Fact
	value   any    // as a probe would print it
	unknown string // why there is no value, or ""
	mistake bool   // the reason is not that something is absent
}

func (l *look) evaluate(written config.Fact) fact {
	f := fact{Fact: written}
	value, err := f.Expr.Value(l.vars)
	if err == nil {
		f.value, err = l.printed(f, value)
	}
	if err == nil {
		return f
	}
	f.mistake = !errors.Is(err, expr.ErrAbsent)
	why := l.secrets.Line(err.Error())
	if _, secret := l.sources(f); f.mistake && secret {
		why = "the expression fails on a text that contains a secret"
	}
	for i, r := range l.readings {
		if !f.mistake && l.results[i].problem != nil && strings.HasPrefix(err.Error(), r.name+".") {
			why = l.problem(i)
		}
	}
	f.unknown = "health." + f.Key + " is not known: " + why
	return f
}

// printed converts the result of an expression to what a probe would print, and checks it as that.
func (l *look) printed(f fact, value any) (any, error) {
	switch v := value.(type) {
	case nil:
		return nil, errors.New("it is null")
	case time.Duration:
		value = yamltree.FormatDuration(v)
	case bool:
		if f.Key == "status" {
			value = map[bool]string{true: wire.StatusHealthy, false: wire.StatusUnhealthy}[v]
		} else if f.Key == "unsafe_to_stop" && v {
			value = l.explain(f)
		}
	}
	alone := map[string]any{f.Key: value}
	if strings.HasPrefix(f.Key, "attributes.") {
		alone = map[string]any{"attributes": alone}
	}
	_, err := agent.InfoOf(alone, l.secrets)
	return value, err
}

// sources returns what is wrong with the readings that an expression names, and whether one of them contains a secret.
func (l *look) sources(f fact) (problems string, secret bool) {
	for i, r := range l.readings {
		if got := l.results[i]; expr.Mentions(f.Expr, r.name) {
			secret = secret || got.secret
			if got.problem != nil {
				problems = agent.JoinReasons(problems, l.problem(i))
			}
		}
	}
	return problems, secret
}

// problem says why a reading has failed.
func (l *look) problem(i int) string {
	return "reading " + l.readings[i].name + ": " + l.secrets.Line(l.results[i].problem.Error())
}

// explain names the values that have decided a fact. It never returns "".
func (l *look) explain(f fact) string {
	var values []string
	problems, secret := l.sources(f)
	if !secret { // a value may be cut in the middle of the secret, which then is not recognised
		for _, read := range f.Expr.Explain(l.vars, new(explainSteps)).Readings {
			if read.Value != nil {
				values = append(values, fmt.Sprintf("%s is %#v", read.Name, read.Value))
			}
		}
	}
	if len(values) == 0 {
		values = []string{"the expression says so"}
	}
	return agent.JoinReasons("health."+f.Key+": "+l.secrets.Line(strings.Join(values, ", ")), problems)
}
