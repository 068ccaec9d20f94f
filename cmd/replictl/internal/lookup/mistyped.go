package lookup

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/record"
)

// Correction is a hint to add to an error if the user has mistyped a name.
type Correction struct {
	hint string              // appended to the error message
	Next []render.Suggestion // if set, these replace the suggestions for the error's code
}

// Correct finds the mistyped name in a refused command. It reads the same lists as completion, so it reveals nothing that the
// caller may not see. If it cannot read the lists, the correction is empty.
func (f *Finder) Correct(ctx context.Context, cmd *cobra.Command, code string) Correction {
	if !slices.Contains([]string{render.NotFound, record.CodePlaybookNotFound, record.CodeUnknownNodes, record.CodeNoSuchNode}, code) || f.Connected == nil {
		return Correction{}
	}
	ctx, cancel := context.WithTimeout(ctx, clustersTimeout)
	defer cancel()
	args := cmd.Flags().Args()
	nodes, _ := cmd.Flags().GetStringArray("node") // none if the command has no such flag
	if code == record.CodeUnknownNodes {
		return f.correctNodes(ctx, nodes)
	}
	if len(args) == 0 {
		return Correction{}
	}
	switch usage.FirstArgument(cmd) {
	case "PLAYBOOK":
		return f.correctPlaybook(ctx, args[0])
	case "SCHEDULE":
		return Correction{hint: usage.NameHint(args[0], f.Existing(ctx, Schedules))}
	case "FREEZE":
		return Correction{hint: usage.NameHint(args[0], f.Existing(ctx, Freezes))}
	case "NODE":
		return f.correctNodes(ctx, args)
	case "RUN":
		return f.correctRun(ctx, args[0], append(nodes, args[1:min(len(args), 2)]...))
	}
	return Correction{}
}

func (f *Finder) correctPlaybook(ctx context.Context, name string) Correction {
	known := f.Existing(ctx, Playbooks)
	if slices.Contains(known, name) {
		return Correction{Next: []render.Suggestion{render.Suggest("see its revisions", "playbook revisions "+name)}}
	}
	if slices.Contains(known, record.BuiltinPrefix+name) {
		return Correction{hint: "\n  Apply it first, or use " + record.BuiltinPrefix + name}
	}
	if hint := usage.NameHint(name, known); hint != "" {
		return Correction{hint: hint, Next: []render.Suggestion{render.Suggest("see what is stored", "playbook list")}}
	}
	return Correction{}
}

func (f *Finder) correctCluster(ctx context.Context) Correction {
	known := f.Existing(ctx, Clusters)
	if f.Settings.Cluster == "" || len(known) == 0 || slices.Contains(known, f.Settings.Cluster) {
		return Correction{}
	}
	return Correction{hint: usage.NameHint(f.Settings.Cluster, known), Next: []render.Suggestion{render.Suggest("see the clusters with known nodes", "cluster list")}}
}

func (f *Finder) correctNodes(ctx context.Context, nodes []string) Correction {
	known := f.Existing(ctx, Nodes)
	if len(known) == 0 {
		return f.correctCluster(ctx)
	}
	return Correction{hint: nodesHint(nodes, known)}
}

func (f *Finder) correctRun(ctx context.Context, run string, nodes []string) Correction {
	id, err := f.RunID(ctx, f.Connected, run)
	var answer *client.Error
	switch missing := errors.As(err, &answer) && answer.Code == render.NotFound; {
	case missing && run == LastRun:
		return f.correctCluster(ctx)
	case missing && slices.Contains(f.Existing(ctx, Playbooks), run):
		return Correction{Next: []render.Suggestion{render.Suggest("see the runs of that playbook", "run list --playbook "+run)}}
	case err != nil || len(nodes) == 0:
		return Correction{}
	}
	known := f.Existing(ctx, RunNodes, id)
	if len(known) == 0 {
		return Correction{}
	}
	return Correction{hint: nodesHint(nodes, known), Next: []render.Suggestion{render.Suggest("see the nodes of the run", "run nodes "+id)}}
}

// Existing returns the names that a source lists, without descriptions, or nothing on error. Call it only after Client() has succeeded.
func (f *Finder) Existing(ctx context.Context, source Source, args ...string) []string {
	found, err := source(ctx, f, f.Connected, args)
	if err != nil {
		return nil
	}
	for i := range found {
		found[i], _, _ = strings.Cut(found[i], "\t")
	}
	return found
}

// nodesHint returns a hint for the first node that is mistyped, or "".
func nodesHint(nodes, known []string) string {
	for _, node := range nodes {
		if strings.ContainsAny(node, ", ") {
			return "\n  Name one node at a time."
		}
		if hint := usage.NameHint(node, known); hint != "" {
			return hint
		}
	}
	return ""
}

// Apply appends the hint to an API error message, unless the message already has a "did you mean" hint.
func (c Correction) Apply(message string) string {
	if c.hint == "" || strings.Contains(message, "did you mean") {
		return message
	}
	return strings.TrimSuffix(message, "; apply it first") + c.hint
}
