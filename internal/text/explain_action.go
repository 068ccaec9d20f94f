package text

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

const (
	unknownOutcome  = "the outcome of step {step} is unknown"
	checkAndResolve = "Check on the node what happened, then resolve the node as DONE or FAILED."
	readOutput      = "Read the step's output, fix the cause, and retry."
	checkAgent      = "Check that repliagent is running on the node and can reach the control plane."
)

// actionExplainers returns the explainers for failed actions.
func actionExplainers() map[string]explainer {
	return map[string]explainer{
		record.CodeExit:        explainExit,
		record.CodeFailed:      explainFailed,
		record.CodeUnreachable: explainUnreachable,
		record.CodeTermRefused: explainTermRefused,
		record.CodeExpect: func(v values) draft {
			return v.with("Readings", readingsText(v)).headline("step {step} did not give the expected result").
				cause("The step's \"expect\" condition is false.", "Values: {Readings}.").causedBy(v.inner("failed_with")).defaultAdvice(readOutput)
		},
		record.CodeTimeout: func(v values) draft {
			d := v.headline("step {step} did not end within {timeout}", "step {step} was stopped by its agent")
			if v.text("timeout") == "" {
				d = d.reported("message")
			}
			return d.advice("Check the node.", v.forAuthor("If the step only needs more time, raise its timeout."))
		},
		record.CodeLost: func(v values) draft {
			return v.headline(unknownOutcome, "the outcome of the step is unknown").reported("message").
				cause(when(v.text("message") == "", "The agent stopped while the step was running.")).advice(checkAndResolve)
		},
		record.CodeNeverStarted: func(v values) draft {
			return v.headline("step {step} was never started").reported("message").advice("This attempt changed nothing, so a retry is safe.")
		},
		record.CodeSecret: func(v values) draft {
			d := v.headline("step {step} cannot get its secret")
			if v.text("feature") != "" {
				return d.cause("The agent is too old to support secrets.").advice("Upgrade the agent, then retry.")
			}
			return d.reported("message").defaultAdvice("Check the secrets section of the agent's configuration, then retry.")
		},
		record.CodeRejected: func(v values) draft {
			return v.headline("the agent rejects step {step}").reported("error").
				defaultAdvice(v.forAuthor("Correct the step, or the action in the agent's configuration.")).defaultAdvice("Check the agent's configuration, then retry.")
		},
		record.CodeUnknown: func(v values) draft {
			return v.headline(unknownOutcome).cause("The agent did not report the end of the step in time.",
				when(v["cannot_stop"] == true, "This agent cannot stop actions, so the step may still be running.")).advice(checkAndResolve)
		},
		record.CodeAgentLost: func(v values) draft {
			return v.with("Silent", "silent"+optional(" for ", v.text("lost_after"))).headline(unknownOutcome).
				cause("The agent was {Silent} while the step was running.").advice(checkAndResolve)
		},
		record.CodeNodeLost: parts(unknownOutcome, "The node has been gone for {grace}, and its agent does not answer.", checkAndResolve),
		record.CodeForgotten: parts(unknownOutcome,
			"The agent accepted the action, but no longer has a record of it: GET /api/unstable/action/ID?wait=… gets a 404.", checkAndResolve),
		record.CodeJournalChanged: func(v values) draft {
			if v["sent"] == true {
				return v.headline(unknownOutcome).cause("The agent has lost its journal, which records the actions that it ran.").advice(checkAndResolve)
			}
			return v.headline("step {step} was not started").cause("The agent's journal was replaced after the step was prepared.").advice("Retry the node.")
		},
		record.CodeConflict: parts("step {step} was not started", "The agent already has a different action with the same ID, of kind {kind}.",
			"Check that no other control plane uses this agent."),
		record.CodeBadArgs: func(v values) draft {
			return v.headline("the arguments of step {step} cannot be stored").cause("Reason: {error}.").advice(v.forAuthor("Correct the step's args."))
		},
		record.CodeBadPayload: parts("the payload of step {step} cannot be stored", "Reason: {error}.", "Correct the payload that the action returns."),
		record.CodeRecordTooLarge: func(v values) draft {
			return v.headline("step {step} has too much data").cause("With {what}, the node's record would exceed {most} bytes, so that data was dropped.").
				advice(v.forAuthor("Pass or return less data."))
		},
		record.CodeNotStorable: func(v values) draft {
			return v.headline("the result of step {step} cannot be stored", "the primary store keeps refusing a record").
				cause("The store reports: {error}.", "The payload and output of step {step} were dropped.").advice(seeNotStorable)
		},
	}
}

const seeNotStorable = `See "a run that cannot be stored" in docs/troubleshooting/rare.md.`

func explainFailed(v values) draft {
	return v.headline("step {step} failed", "the action failed").reported("message").
		cause(when(v.text("message") == "", "The agent gave no reason.")).defaultAdvice("Fix the cause, then retry.")
}

func explainExit(v values) draft {
	if v.text("exit_code") == "" {
		return explainFailed(v)
	}
	v = v.with("Exit", exitText(v)).with("message", record.ReleasedExitReason(v.text("message")))
	return v.headline("step {step} failed with {Exit}", "the command failed with {Exit}").reported("message").defaultAdvice(readOutput)
}

func explainUnreachable(v values) draft {
	if v.text("other_node") != "" {
		return v.with("Agent", "agent"+v.agentAt()).headline("the node's address leads to the wrong agent").
			cause("The {Agent} belongs to node {other_node}.", whetherSent(v)).advice("Correct agent_url in the node's key in etcd.")
	}
	return v.with("Error", lastError(v)).headline("the agent cannot be reached").
		cause("Last error: {Error}.", "The run waited {waited} for the agent.").advice(checkAgent)
}

// lastError returns why an agent does not answer, or "" if the reason is unknown.
func lastError(v values) string {
	return when(v.or("error", v.text("status_reason")) != "", v.agentCause())
}

func explainTermRefused(v values) draft {
	why := "The agent has seen term {agent_term}, which is too high to come from an election. The leader has term {term}."
	if v.number("agent_term") <= v.number("term") {
		why = "The leader has term {term}, which is too far above the agent's last term, {agent_term}."
	}
	return v.headline("the agent refuses this leader").cause(why, whetherSent(v)).
		advice(`Give the agent a new journal, as the manual describes under Troubleshooting.`)
}

func whetherSent(v values) string {
	if v["sent"] == true {
		return "Step {step} may have been sent earlier, so it may have run."
	}
	return "Step {step} was not started."
}

// actionDetails returns the details that can accompany any action error: the action's stderr, a late report of its outcome, and
// steps that still have to run.
func actionDetails(v values) []string {
	lines := values{"Stderr": strings.TrimPrefix(stderrText(v), ": ")}.sentences("The command printed {Stderr}.")
	switch later := v.object("later"); {
	case later == nil:
	case later.text("state") == string(record.ActionDone):
		lines = append(lines, "The agent reported later that the step is done.")
	default:
		lines = append(lines, later.inner("error").lines("Later")...)
	}
	left := values{"Steps": v.list("always_left", "and")}
	return append(lines, left.sentences("Steps marked \"always\" still have to run on the node: {Steps}.")...)
}

// stderrText quotes the first and the last line that a failed command has printed to its standard error.
func stderrText(v values) string {
	if first := v.text("first_stderr_line"); first != "" {
		return `: "` + first + `" … "` + v.text("last_stderr_line") + `"`
	}
	if line := v.text("last_stderr_line"); line != "" {
		return `: "` + line + `"`
	}
	return ""
}

// exitText says how a command ended. After a signal, shells and agents report 128 plus the signal's number.
func exitText(v values) string {
	text := "exit code " + v.text("exit_code")
	if signal := v.number("exit_code") - 128; signal > 0 && signal <= 64 {
		text += fmt.Sprintf(" (signal %d)", signal)
	}
	return text
}

// attemptLine says how an attempt has ended, for places that already show the step and its state. It has no advice, because the run
// may try again by itself.
func attemptLine(e *record.Error) string {
	d, v := explainError(e), values(e.Data)
	switch {
	case e.Message != "":
	case e.Code == record.CodeExit && v.text("exit_code") != "":
		d.Headline = exitText(v)
	case v.text("message") != "" && (explainers[e.Code] == nil || slices.Contains(agentOutcomes, e.Code)):
		d.Headline, d.Cause = v.text("message"), actionDetails(v)
	}
	return d.Summary()
}

// agentOutcomes lists the codes whose headline says no more than the state of the attempt does.
var agentOutcomes = []string{record.CodeExit, record.CodeFailed, record.CodeLost, record.CodePostponed}
