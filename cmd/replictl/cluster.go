package main

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
)

func (t *tool) cluster() *cobra.Command {
	return group("cluster", "Show the clusters with known nodes", t.clusterList())
}

func (t *tool) clusterList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the clusters", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Clusters(cmd.Context())
			if err != nil {
				return err
			}
			return t.list(items, table{columns: "CLUSTER\tNODES\tPRESENT"}, len(items), func(i int) []string {
				return []string{items[i].ClusterID, strconv.Itoa(items[i].Nodes), strconv.Itoa(items[i].Present)}
			})
		}}
}

const (
	// clustersTimeout is how long a command that needs a cluster waits for the names of those that exist.
	clustersTimeout = 5 * time.Second
	// maxOffered is how many clusters a refusal offers with a command line for each.
	maxOffered = 5
)

// chosenCluster is the cluster that a command needs: the one that is named or, where the caller can see exactly one, that.
func (t *tool) chosenCluster(ctx context.Context) (string, error) {
	if t.settings.cluster != "" {
		return t.settings.cluster, nil
	}
	missing := errors.New("the cluster is missing: give it with --cluster, RCTL_CLUSTER or a context; to see the clusters: replictl cluster list")
	c, err := t.client()
	if err != nil {
		return "", err
	}
	asking, cancel := context.WithTimeout(ctx, clustersTimeout)
	defer cancel()
	found, err := c.Clusters(asking)
	var refused *client.Error
	switch {
	case ctx.Err() != nil:
		return "", ctx.Err()
	case errors.As(err, &refused) && !errors.Is(err, client.ErrNoServer):
		return "", err
	case err != nil:
		return "", usagef("the clusters could not be read from %s: %w\n%w", list(t.servers), err, missing)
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
