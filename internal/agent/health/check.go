package health

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/replicante-io/playbooks/internal/agent"
)

// Check takes the readings once, and prints every reading and every fact. It returns an error if a required fact is unknown.
func (h *Health) Check(ctx context.Context, out io.Writer) error {
	sc := h.checkStatus(ctx)
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for i, r := range sc.readings {
		fmt.Fprintf(table, "Reading %s:\t%s\n", r.name, sc.describe(sc.results[i]))
	}
	var unknown []string
	for _, f := range sc.facts {
		shown := strings.TrimPrefix(f.unknown, "health."+f.Key+" is ")
		if f.unknown == "" {
			encoded, _ := json.Marshal(f.value) // cannot fail, because evaluate() has already encoded the value
			shown = sc.secrets.Line(string(encoded))
		} else if f.Key == "status" || f.Key == "unsafe_to_stop" || slices.Contains(needed, f.Key) {
			unknown = append(unknown, "health."+f.Key)
		}
		fmt.Fprintf(table, "health.%s:\t%s\n", f.Key, shown)
	}
	if err := table.Flush(); err != nil || len(unknown) == 0 {
		return err
	}
	return errors.New("these facts are unknown, and runs need them: " + strings.Join(unknown, ", ") + "; start the datastore, or correct the readings above")
}

// describe returns the fields of a reading on one line, with the beginning of its text.
func (sc *statusCheck) describe(got result) (line string) {
	for _, field := range []string{"code", "exit_code", "exists", "age"} {
		if value, has := got.values[field]; has {
			line = agent.JoinReasons(line, fmt.Sprint(field, " ", value))
		}
	}
	if got.problem != nil {
		line = agent.JoinReasons(line, sc.secrets.Line(got.problem.Error()))
	}
	if text, has := got.values["text"].(string); has {
		shown := sc.secrets.Line(strings.Join(strings.Fields(sc.secrets.Hide(text)), " "))
		line = agent.JoinReasons(line, fmt.Sprintf("%d bytes: %s", len(text), shown))
	}
	return line
}
