package main

import (
	"context"
	"errors"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) cluster() *cobra.Command {
	return group("cluster", "Show clusters, and delete their documents", t.clusterList(), t.clusterGet(),
		t.deleteCommand("cluster", "Delete the document of a cluster, with its labels and rules; its nodes stay", clusterNames, (*client.Client).DeleteCluster))
}

func (t *tool) clusterList() *cobra.Command {
	var selector []string
	cmd := &cobra.Command{Use: "list", Short: "List the clusters", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.SelectClusters(cmd.Context(), strings.Join(selector, ","))
			if err != nil {
				return err
			}
			as, columns := table{columns: "CLUSTER\tNODES\tPRESENT"}, 3
			if slices.ContainsFunc(items, func(c client.Cluster) bool { return c.Revision > 0 }) {
				as, columns = table{columns: as.columns + "\tLABELS\tDESCRIPTION", text: "DESCRIPTION"}, 5
			}
			return t.list(items, as, len(items), func(i int) []string {
				c := &items[i]
				return []string{c.ClusterID, strconv.Itoa(c.Nodes), strconv.Itoa(c.Present), dash(labelsText(c.Labels)), dash(oneLine(c.Description))}[:columns]
			})
		}}
	cmd.Flags().StringArrayVarP(&selector, "selector", "l", nil, "only clusters with these `labels`, such as engine=redis,env!=staging; repeatable")
	return cmd
}

func (t *tool) clusterGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get CLUSTER", Short: "Show the document of a cluster: its labels and rules", Args: needs("CLUSTER"),
		Long: "Show the document of a cluster: its labels and rules. The output of -o yaml can be applied again.",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			found, err := c.ClusterDocument(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if t.format == "yaml" {
				return writeManifest(t.out, found.Manifest())
			}
			lines := [][]string{{"Cluster:", found.Name + " revision " + strconv.FormatInt(found.Revision, 10)}, {"Labels:", dash(labelsText(found.Labels))}}
			for _, key := range [][2]string{{"Description:", "description"}, {"Windows:", "windows"}, {"Max unavailable:", "max_unavailable"}, {"Guard:", "guard"}} {
				value, isText := found.Spec[key[1]].(string)
				if !isText && found.Spec[key[1]] != nil {
					value = jsonText(found.Spec[key[1]])
				}
				lines = append(lines, []string{key[0], dash(oneLine(value))})
			}
			return t.one(found, func(w io.Writer) { _, _ = io.WriteString(w, rows(lines)) })
		}}
	return t.completing(cmd, clusterNames)
}

const (
	// clustersTimeout is how long a command that needs a cluster waits for the names of those that exist.
	clustersTimeout = 5 * time.Second
	// maxOffered is how many clusters a refusal offers with a command line for each.
	maxOffered = 5
)

// chosenCluster is the cluster that a command needs: the one that is named or, where the caller can see exactly one, that.
func (t *tool) chosenCluster(ctx context.Context) (string, error) { return t.clusterFor(ctx, "") }

// isCampaign reports whether a name, which may be empty, is that of a campaign. If the server refuses to say, it refuses the start too.
func (t *tool) isCampaign(ctx context.Context, c *client.Client, name string) (bool, error) {
	if name == "" {
		return false, nil
	}
	found, err := c.Playbook(ctx, name, 0)
	if refused := new(client.Error); errors.As(err, &refused) && (refused.Code == notFound || refused.Code == "forbidden") {
		return false, nil
	}
	return record.IsCampaign(found.Spec), err
}

// clusterFor is chosenCluster for the start of a playbook or a campaign. Only --cluster narrows a campaign.
func (t *tool) clusterFor(ctx context.Context, name string) (string, error) {
	if t.settings.cluster != "" && (name == "" || t.settings.clusterGiven) {
		return t.settings.cluster, nil
	}
	missing := errors.New("the cluster is missing: give it with --cluster, RCTL_CLUSTER or a context; to see the clusters: replictl cluster list")
	c, err := t.client()
	if err != nil {
		return "", err
	}
	if t.settings.cluster != "" {
		if campaign, err := t.isCampaign(ctx, c, name); err != nil || campaign {
			return record.AllClusters, err
		}
		return t.settings.cluster, nil
	}
	asking, cancel := context.WithTimeout(ctx, clustersTimeout)
	defer cancel()
	campaign := false
	found, err := c.Clusters(asking)
	if err == nil {
		campaign, err = t.isCampaign(asking, c, name)
	}
	found = slices.DeleteFunc(found, func(c client.Cluster) bool { return c.Nodes == 0 })
	var refused *client.Error
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.As(err, &refused) && !errors.Is(err, client.ErrNoServer):
		return "", err
	case err != nil:
		return "", usagef("the clusters could not be read from %s: %w\n%w", list(t.servers), err, missing)
	case campaign:
		return record.AllClusters, nil
	case len(found) == 0:
		return "", &exit{code: exitUsage, err: missing}
	case len(found) > 1:
		names := make([]string, len(found))
		for i := range found {
			names[i] = found[i].ClusterID
		}
		slices.Sort(names)
		return "", &exit{code: exitUsage, err: errors.New("the cluster is missing; there are " + list(names)), next: t.withCluster(names)}
	}
	t.settings.cluster = found[0].ClusterID
	t.note("using cluster %s, the only one", t.settings.cluster)
	return t.settings.cluster, nil
}

// withCluster are the command line that was typed with each of some clusters, or with a place for one of many.
func (t *tool) withCluster(names []string) []suggestion {
	words := make([]string, len(t.typed))
	for i, word := range t.typed {
		words[i] = shellWord(word)
	}
	typed := strings.Join(words, " ")
	if len(names) > maxOffered {
		return []suggestion{{"choose one", typed + " --cluster CLUSTER"}}
	}
	next := make([]suggestion, len(names))
	for i, name := range names {
		next[i] = suggestion{"choose " + name, typed + " --cluster " + shellWord(name)}
	}
	return next
}

// shellWord is a word as a shell has to read it.
func shellWord(word string) string {
	plain := func(r rune) bool {
		return r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("-_./:=,@%+", r)
	}
	if word != "" && !strings.ContainsFunc(word, func(r rune) bool { return !plain(r) }) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
