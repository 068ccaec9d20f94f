package text

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// actionWords says what a node does while it runs a built-in action.
var actionWords = map[string]string{
	record.ActionHandOver:       "handing over",
	record.ActionRestart:        "restarting",
	record.ActionPrepareUpgrade: "downloading the new version",
	record.ActionUpgrade:        "upgrading",
	record.ActionPrepareSeries:  "checking the step, and downloading the new version",
	record.ActionUpgradeSeries:  "upgrading",
	record.ActionPreparePatch:   "downloading updates",
	record.ActionPatch:          "installing updates",
	record.ActionReboot:         "rebooting",
	record.ActionLeave:          "leaving service",
	record.ActionRejoin:         "returning to service",
	record.ActionAfterStart:     "running after_start",
	record.ActionCheckStart:     "checking how the server has started",
}

// Doing says what a node does while it runs an action, such as "restarting".
func Doing(a *record.Action) string {
	return cmp.Or(actionWords[a.Kind], "running step "+a.Step) + when(a.Pass == record.PassRollback, " (rollback)")
}

// HandedOver describes the result of a hand-over. It returns "" unless the action has moved the role of a primary.
func HandedOver(a *record.Action) string {
	switch h := a.HandOver; {
	case h == nil || !a.HandedOver() || a.FinishTS == nil:
		return ""
	case h.PauseMS == nil:
		return "handed over" + optional(" to ", h.To)
	case len(h.Followers) > 0: // its agent has measured the pause
		return fmt.Sprintf("handed over to %s in %.1fs; writes paused for %.1fs", h.To, a.FinishTS.Sub(a.StartTS).Seconds(), max(float64(*h.PauseMS)/1000, 0.1))
	case *h.PauseMS > 0:
		return "handed over to " + h.To + "; writes paused for " + pauseText(*h.PauseMS)
	default: // a pause can fall between two status checks
		return fmt.Sprintf("handed over to %s in %.1fs; no pause of writes was seen", h.To, max(a.FinishTS.Sub(a.StartTS), 100*time.Millisecond).Seconds())
	}
}

// Following returns the nodes that the agents have made follow the new primary in a hand-over, and what they do. Both are "" if there are none.
func Following(a *record.Action) (nodes, do string) {
	if a.HandOver == nil || len(a.HandOver.Followers) == 0 {
		return "", ""
	}
	return strings.Join(a.HandOver.Followers, ", "), "follow" + when(len(a.HandOver.Followers) == 1, "s") + " " + a.HandOver.To
}
