package driver

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Agreement lists settings whose change is no ordinary one, because they must agree with the server's data or with the other members.
type Agreement struct {
	// Kind is record.HarmAgainstData or record.HarmAgainstMembers.
	Kind record.HarmKind
	// Settings has names as in Prediction.Changes, or patterns of path.Match.
	Settings []string
	// Effect is a clause that says what the start would do, such as "the server would not open its data".
	Effect string
	// Way is a clause that says how the change can be made. It may be empty.
	Way string
}

// JudgeAgreements adds a harm for each of p.Changes that breaks an agreement. A server that is alone has no members to agree with, and the
// restart of an unhealthy one may be what makes it agree again. The caller leaves out what does not apply, such as the agreements with
// data that the next start will not find.
func (p *Prediction) JudgeAgreements(f Facts, agreements ...Agreement) {
	for _, change := range p.Changes {
		for _, a := range agreements {
			matches := slices.ContainsFunc(a.Settings, func(pattern string) bool {
				matched, _ := path.Match(pattern, change.Name) // the patterns are constants
				return matched
			})
			if matches && (a.Kind == record.HarmAgainstData || f.HandOverMode != Alone && f.Status == wire.StatusHealthy) {
				p.Harms = append(p.Harms, a.harm(change))
				break
			}
		}
	}
}

func (a Agreement) harm(c record.SettingChange) record.Harm {
	what := "another " + c.Name
	if !c.Hidden && !c.AfterUnknown {
		what = c.Name + " " + cmp.Or(c.After, `""`) + " in place of " + cmp.Or(c.Before, `""`)
	}
	if c.Line > 0 {
		what += fmt.Sprintf(" (line %d of %s)", c.Line, c.File)
	}
	return record.Harm{Kind: a.Kind, Setting: c.Name, Cause: "It would start with " + what + ", so " + a.Effect + ".",
		Advice: strings.TrimSpace("Undo that change. " + record.AsSentence(a.Way))}
}
