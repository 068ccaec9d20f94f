package main

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/record"
)

// correction is what a refusal gains when the names of its command line are compared with those that exist.
type correction struct {
	hint string       // ends the message
	next []suggestion // if there are any, they replace those for the code of the error
}

// correct finds the name that a refused command has mistyped. It reads the lists that completion reads, so it tells nothing that the caller may
// not see. If they cannot be read, the correction is empty.
func (t *tool) correct(ctx context.Context, cmd *cobra.Command, code string) correction {
	if !slices.Contains([]string{notFound, record.CodePlaybookNotFound, record.CodeUnknownNodes, record.CodeNoSuchNode}, code) || t.connected == nil {
		return correction{}
	}
	ctx, cancel := context.WithTimeout(ctx, clustersTimeout)
	defer cancel()
	args := cmd.Flags().Args()
	nodes, _ := cmd.Flags().GetStringArray("node") // none if the command has no such flag
	if code == record.CodeUnknownNodes {
		return t.correctNodes(ctx, nodes)
	}
	if len(args) == 0 {
		return correction{}
	}
	switch firstArgument(cmd) {
	case "PLAYBOOK":
		return t.correctPlaybook(ctx, args[0])
	case "SCHEDULE":
		return correction{hint: nameHint(args[0], t.existing(ctx, scheduleNames))}
	case "FREEZE":
		return correction{hint: nameHint(args[0], t.existing(ctx, freezeNames))}
	case "NODE":
		return t.correctNodes(ctx, args)
	case "RUN":
		return t.correctRun(ctx, args[0], append(nodes, args[1:min(len(args), 2)]...))
	}
	return correction{}
}

func (t *tool) correctPlaybook(ctx context.Context, name string) correction {
	known := t.existing(ctx, playbookNames)
	if slices.Contains(known, name) {
		return correction{next: []suggestion{{"see its revisions", "playbook revisions " + name}}}
	}
	if hint := nameHint(name, known); hint != "" {
		return correction{hint, []suggestion{{"see what is stored", "playbook list"}}}
	}
	return correction{}
}

func (t *tool) correctCluster(ctx context.Context) correction {
	known := t.existing(ctx, clusterNames)
	if t.settings.cluster == "" || len(known) == 0 || slices.Contains(known, t.settings.cluster) {
		return correction{}
	}
	return correction{nameHint(t.settings.cluster, known), []suggestion{{"see the clusters with known nodes", "cluster list"}}}
}

func (t *tool) correctNodes(ctx context.Context, nodes []string) correction {
	known := t.existing(ctx, nodeNames)
	if len(known) == 0 {
		return t.correctCluster(ctx)
	}
	return correction{hint: nodesHint(nodes, known)}
}

func (t *tool) correctRun(ctx context.Context, run string, nodes []string) correction {
	id, err := t.runID(ctx, t.connected, run)
	var answer *client.Error
	switch missing := errors.As(err, &answer) && answer.Code == notFound; {
	case missing && run == lastRun:
		return t.correctCluster(ctx)
	case missing && slices.Contains(t.existing(ctx, playbookNames), run):
		return correction{next: []suggestion{{"see the runs of that playbook", "run list --playbook " + run}}}
	case err != nil || len(nodes) == 0:
		return correction{}
	}
	known := t.existing(ctx, runNodeNames, id)
	if len(known) == 0 {
		return correction{}
	}
	return correction{nodesHint(nodes, known), []suggestion{{"see the nodes of the run", "run nodes " + id}}}
}

// existing returns the names of a source without their descriptions, or none if they cannot be read. The tool must be connected.
func (t *tool) existing(ctx context.Context, source names, args ...string) []string {
	found, err := source(ctx, t, t.connected, args)
	if err != nil {
		return nil
	}
	for i := range found {
		found[i], _, _ = strings.Cut(found[i], "\t")
	}
	return found
}

// nodesHint is the nameHint of the first node that has one.
func nodesHint(nodes, known []string) string {
	for _, node := range nodes {
		if strings.ContainsAny(node, ", ") {
			return "; name one node at a time"
		}
		if hint := nameHint(node, known); hint != "" {
			return hint
		}
	}
	return ""
}

// numberInName is a number without its leading zeros.
var numberInName = regexp.MustCompile(`[1-9][0-9]*`)

// nameHint offers the known name that an unknown one misspells. It offers none with other numbers: db-4 is another node than db-1.
func nameHint(name string, known []string) string {
	if slices.Contains(known, name) {
		return ""
	}
	numbers := numberInName.FindAllString(name, -1)
	return spelling.Hint(name, slices.DeleteFunc(slices.Clone(known), func(other string) bool {
		return !slices.Equal(numbers, numberInName.FindAllString(other, -1))
	}))
}

// apply returns a message of the API with the hint, unless it has one of its own.
func (c correction) apply(message string) string {
	if c.hint == "" || strings.Contains(message, "did you mean") {
		return message
	}
	return strings.TrimSuffix(message, "; apply it first") + c.hint
}
