package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/store"
)

const (
	maxFindWords = 8
	// maxNodesRead is how many nodes a search reads when the store cannot tell which ones the caller may see.
	maxNodesRead = 5000
)

func (s *server) registerNodeSearch() {
	register(s, huma.Operation{OperationID: "find-nodes", Method: http.MethodGet, Path: "/nodes",
		Summary: "Find nodes of all clusters by parts of their names, the shortest names first"}, somewhere[findNodesInput](access.Read), s.findNodes)
}

type findNodesInput struct {
	Find  string `query:"find" maxLength:"256" doc:"Required: up to 8 words. Each is part of the name of the node or of its cluster, and at least one is part of the node's. Case is ignored."`
	Limit int    `query:"limit" default:"20" minimum:"1" maximum:"100"`
}

type foundNodes struct {
	Items []store.NodeHead `json:"items"`
	More  bool             `json:"more" doc:"More nodes fit than the limit allows."`
}

func (s *server) findNodes(ctx context.Context, in *findNodesInput) (*oneOutput[foundNodes], error) {
	search := store.NodeSearch{Words: strings.Fields(in.Find)}
	switch {
	case len(search.Words) == 0 || len(search.Words) > maxFindWords:
		return nil, fail(http.StatusBadRequest, codeBadRequest, fmt.Sprintf("query.find must have 1 to %d words", maxFindWords))
	case !utf8.ValidString(in.Find) || strings.ContainsFunc(strings.Join(search.Words, ""), unicode.IsControl):
		return nil, fail(http.StatusBadRequest, codeBadRequest, "query.find must be UTF-8 without control characters")
	}
	sees := s.sees(ctx)
	if sees != nil {
		for _, binding := range access.Reading(callerOf(ctx), s.Directory.bindings()) {
			search.Clusters = append(search.Clusters, binding.Clusters...)
		}
	}
	hidden := func(node store.NodeHead) bool { return sees != nil && !sees(node.ClusterID, "") }
	found, err := s.Store.FindNodes(ctx, search, in.Limit+1)
	if err == nil && slices.ContainsFunc(found, hidden) {
		found, err = s.Store.FindNodes(ctx, search, maxNodesRead)
	}
	if err != nil {
		return nil, err
	}
	found = slices.DeleteFunc(found, hidden)
	items := append([]store.NodeHead{}, found[:min(len(found), in.Limit)]...)
	return &oneOutput[foundNodes]{Body: foundNodes{Items: items, More: len(found) > in.Limit}}, nil
}
