package text

import "github.com/replicante-io/playbooks/record"

// writesExplainers returns the explainers for hand-overs and for other people's work.
func writesExplainers() map[string]explainer {
	return map[string]explainer{
		record.CauseOtherWork: func(v values) draft {
			return v.headline("other work is under way on node {next}").reported("why").cause("The work began at {work_since}.").
				advice("{advice}", "The run goes on when the work has ended.")
		},
		record.CauseHandOverBlocked: func(v values) draft {
			return v.headline("node {next} cannot hand its role over yet").reported("why").
				advice("The run goes on as soon as the hand-over can begin.")
		},
		record.CodePostponed: func(v values) draft { return v.headline("the step could not begin").reported("message") },
		record.CodeHandOverFailed: func(v values) draft {
			return v.headline("the hand-over has failed").reported("message").
				advice("The agent does not try again, because each try can stop writes. Fix the cause, then retry the run.")
		},
		record.CodeServerDown: func(v values) draft {
			return v.headline("the server did not start").reported("message").advice("Fix the cause, then retry the run.")
		},
	}
}
