package render

import (
	"fmt"
	"strings"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// ActionLog is what an action of a node printed and returned.
type ActionLog struct {
	Cluster  string             `json:"cluster,omitempty"` // Cluster and RunID are set only in a campaign's logs
	RunID    string             `json:"run_id,omitempty"`
	Node     string             `json:"node"`
	Stage    string             `json:"stage"`
	Pass     record.PassKind    `json:"pass"`
	Step     string             `json:"step"`
	Attempt  int                `json:"attempt"`
	State    record.ActionState `json:"state"`
	ExitCode *int               `json:"exit_code,omitempty"`
	Error    *record.Error      `json:"error,omitempty"`
	Stdout   string             `json:"stdout"`
	Stderr   string             `json:"stderr"`
	Payload  record.Document    `json:"payload,omitempty"`
	Digest   record.Digest      `json:"digest,omitzero"`
}

// LogsOf returns a log for each action of a node.
func LogsOf(node *record.RunNode) []ActionLog {
	logs := []ActionLog{}
	for _, a := range node.Actions {
		logs = append(logs, ActionLog{Node: node.Node, Stage: a.Stage, Pass: a.Pass, Step: a.Step, Attempt: a.Attempt, State: a.State,
			ExitCode: a.ExitCode, Error: a.Error, Stdout: a.StdoutTail, Stderr: a.StderrTail, Payload: a.Payload, Digest: a.Digest})
	}
	return logs
}

// Logs shows how actions have ended, with their output. If wide is set, it also shows their digests.
func Logs(logs []ActionLog, wide bool) string {
	w := new(strings.Builder)
	if len(logs) == 0 {
		fmt.Fprintln(w, "no action has been started")
	}
	for i := range logs {
		log := &logs[i]
		if log.RunID != "" && (i == 0 || logs[i-1].RunID != log.RunID) {
			fmt.Fprintf(w, "cluster %s, run %s:\n", log.Cluster, log.RunID)
		}
		line := fmt.Sprintf("%s  %s/%s  attempt %d  %s", log.Node, PassName(log.Stage, log.Pass, 0), log.Step, log.Attempt, text.ActionState(log.State, log.Error))
		if log.ExitCode != nil && (log.Error == nil || log.Error.Code != record.CodeExit || log.Error.Data["exit_code"] == nil) { // otherwise the error already includes the exit code
			line += fmt.Sprintf("  exit code %d", *log.ExitCode)
		}
		if log.Error != nil {
			line += ": " + layout.OneLine(log.Error.Message)
		}
		fmt.Fprintln(w, line)
		if digest := text.Digest(log.Digest); digest != "" && wide {
			fmt.Fprintln(w, "  digest: "+digest)
		}
		if followed(logs, i) {
			fmt.Fprintf(w, "  its output is not kept: attempt %d followed\n", logs[i+1].Attempt)
		}
		payload := ""
		if len(log.Payload) > 0 {
			payload = layout.JSON(log.Payload)
		}
		for _, part := range [][2]string{{"stdout", log.Stdout}, {"stderr", log.Stderr}, {"payload", payload}} {
			if part[1] == "" {
				continue
			}
			fmt.Fprintf(w, "  %s:\n", part[0])
			for line := range strings.SplitSeq(strings.TrimRight(part[1], "\r\n"), "\n") {
				fmt.Fprintln(w, "    "+strings.ReplaceAll(strings.TrimRight(line, "\r"), "\t", "    "))
			}
		}
	}
	return w.String()
}

// followed reports whether logs[i] has no output because its step was retried. For earlier attempts, the run keeps the result but
// drops the output.
func followed(logs []ActionLog, i int) bool {
	if i+1 == len(logs) || logs[i].Stdout+logs[i].Stderr != "" || len(logs[i].Payload) > 0 {
		return false
	}
	this, next := &logs[i], &logs[i+1]
	return this.RunID == next.RunID && this.Node == next.Node && this.Stage == next.Stage && this.Pass == next.Pass && this.Step == next.Step
}
