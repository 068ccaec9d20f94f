package opensearch

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

func TestElasticsearchsColdestTierGoesFirst(t *testing.T) {
	var orders []int
	for _, roles := range []string{"data_frozen", "data_cold", "data_warm", "data_hot data_warm", "data_hot", "data_content data_hot", "data", "ingest"} {
		orders = append(orders, node{Version: "8.19.2", Roles: strings.Fields(roles)}.order())
	}
	if !slices.IsSorted(orders) || len(slices.Compact(slices.Clone(orders))) != len(orders) {
		t.Errorf("want rising orders; got %v", orders)
	}
	if order := (node{Version: "2.19.1", Roles: []string{"ingest"}}).order(); order != 0 {
		t.Errorf("want no order for OpenSearch; got %d", order)
	}
}

func TestALaterElasticsearchRejectsRemovedSettingsAndImplicitSecurity(t *testing.T) {
	for _, c := range []struct{ runs, next, file, want string }{
		{"7.17.29", "8", "xpack.security.enabled: false", ""},
		{"7.17.29", "8", "node.roles: [data]", "another default for xpack.security.enabled"},
		{"7.17.29", "8", "node.master: true\ndiscovery.zen.minimum_master_nodes: 2", "no longer knows discovery.zen.minimum_master_nodes"},
		{"8.19.2", "9", "node.roles: [data]", ""},
		{"8.19.2", "9", "tracing.apm.enabled: true", "no longer knows tracing.apm.enabled"},
		{"2.19.1", "3", "node.master: true", ""},
	} {
		values, err := flatyaml.Parse("file", []byte(c.file))
		if err != nil {
			t.Fatal(err)
		}
		if why := (&nodeSettings{product: productOf(c.runs), version: c.runs, values: values}).rejectedBy(c.next); why != nil {
			err = why
		}
		recorded.Error(t, err, c.want)
	}
}
