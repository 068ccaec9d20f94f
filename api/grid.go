package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/live"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

type gridInput struct {
	ID          string `path:"id"`
	Batches     bool   `query:"batches" doc:"Also the last batch of each node."`
	Attributes  bool   `query:"attributes" doc:"Also the attributes of each node, as its cluster has them now."`
	IfNoneMatch string `header:"If-None-Match"`
}

type gridOutput struct {
	ETag         string `header:"ETag"`
	CacheControl string `header:"Cache-Control"`
	Status       int
	Body         *Grid
}

// Grid is the nodes of a run, and by what a page may order them.
type Grid struct {
	Revision   string                    `json:"revision"`
	Nodes      []string                  `json:"nodes"`
	Batches    *Column[live.Batch]       `json:"batches,omitempty"`
	Attributes map[string]Column[string] `json:"attributes,omitempty" doc:"At most 32, those that most nodes have."`
}

// Column has a value for each node of a grid.
type Column[T any] struct {
	Values []T   `json:"values"`
	Of     []int `json:"of" doc:"Of each node, in the order of the grid, the place of its value in values; -1: it has none."`
}

func (s *server) grid(ctx context.Context, in *gridInput) (*gridOutput, error) {
	shown, err := s.joinLive(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	defer s.live.Leave(shown)
	grid, batches, of := shown.Grid()
	body := &Grid{Revision: grid.Revision, Nodes: grid.Nodes}
	if in.Batches {
		body.Batches = &Column[live.Batch]{Values: batches, Of: of}
	}
	if in.Attributes {
		if body.Attributes, err = s.attributes(ctx, in.ID, grid); err != nil {
			return nil, err
		}
	}
	tag, err := tagOf(body)
	if err != nil {
		return nil, err
	}
	output := &gridOutput{ETag: `"` + tag + `"`, CacheControl: "private, no-cache", Status: http.StatusOK, Body: body}
	if hasTag(in.IfNoneMatch, tag) {
		output.Status, output.Body = http.StatusNotModified, nil
	}
	return output, nil
}

// tagOf is the revision of the nodes and, where there are columns, a digest of them.
func tagOf(grid *Grid) (string, error) {
	if grid.Batches == nil && grid.Attributes == nil {
		return grid.Revision, nil
	}
	sum := sha256.New()
	if err := json.NewEncoder(sum).Encode([]any{grid.Batches, grid.Attributes}); err != nil {
		return "", err
	}
	return grid.Revision + "." + base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:12]), nil
}

// hasTag reports whether a header If-None-Match has the tag, of a compressed answer or not.
func hasTag(header, tag string) bool {
	for item := range strings.SplitSeq(header, ",") {
		item = strings.Trim(strings.TrimPrefix(strings.TrimSpace(item), "W/"), `"`)
		if item == "*" || strings.TrimSuffix(item, compressedTag) == tag {
			return true
		}
	}
	return false
}

const (
	maxAttributes = 32   // of a grid: agents report what they like
	nodesAtOnce   = 5000 // read of a cluster
)

// attributes are those of the nodes of a run that are texts, numbers or booleans, by name. They take much memory while they are read: who asks
// at the same time gets the same.
func (s *server) attributes(ctx context.Context, id string, grid *live.Grid) (map[string]Column[string], error) {
	run, err := s.targetOfRun(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := s.allow(ctx, access.Read, access.Target{Cluster: run.Cluster}); err != nil {
		return nil, err
	}
	columns, err, _ := s.columns.Do(run.Cluster+"/"+grid.Revision, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), readTimeout) // the first one may leave
		defer cancel()
		return s.readAttributes(ctx, run.Cluster, grid.Nodes)
	})
	if err != nil {
		return nil, err
	}
	return columns.(map[string]Column[string]), nil
}

func (s *server) readAttributes(ctx context.Context, cluster string, names []string) (map[string]Column[string], error) {
	of, count := make([]record.Document, len(names)), map[string]int{}
	for page := (store.Page{Limit: nodesAtOnce}); ; {
		nodes, next, err := s.Store.Nodes(ctx, cluster, page)
		if err != nil {
			return nil, fmt.Errorf("read the nodes of cluster %s: %w", cluster, err)
		}
		for i := range nodes {
			if at, found := slices.BinarySearchFunc(names, nodes[i].NodeID, record.CompareIDs); found {
				of[at] = nodes[i].Attributes
				for name, value := range nodes[i].Attributes {
					if attributeText(value) != "" {
						count[name]++
					}
				}
			}
		}
		if page.Cursor = next; next == "" {
			break
		}
	}
	keys := slices.SortedFunc(maps.Keys(count), func(a, b string) int { return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(a, b)) })
	columns := map[string]Column[string]{}
	for _, key := range keys[:min(len(keys), maxAttributes)] {
		columns[key] = columnOf(of, key)
	}
	return columns, nil
}

// columnOf is one attribute of all nodes.
func columnOf(nodes []record.Document, key string) Column[string] {
	var column columnMaker[string]
	for _, attributes := range nodes {
		column.add(attributeText(attributes[key]))
	}
	return column.column()
}

// attributeText is a text, a number or a boolean as text, and "" for anything else.
func attributeText(value any) string {
	switch value.(type) {
	case string, bool, int64, float64:
		return fmt.Sprint(value)
	}
	return ""
}
