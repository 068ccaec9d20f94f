package opensearch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// This file judges the settings of the next start that the server rejects, or that must agree with its data or with the other members.

const dataRole = "the role data"

var agreements = []driver.Agreement{
	{Kind: record.HarmAgainstData, Settings: []string{dataRole}, Effect: "it would refuse to start with the shards on its disk",
		Way: "move its shards to other nodes first"},
	{Kind: record.HarmAgainstMembers, Settings: []string{"cluster.name", "discovery.type", openSearch.off[0], elasticsearch.off[0], elasticsearch.tlsPrefix("transport") + "enabled"},
		Effect: "it would not rejoin its cluster",
		Way:    "it needs a stop of the whole cluster"},
}

// unlisted matches the settings that the server may not list, because they are secret, or have a name of the user's in them.
var unlisted = regexp.MustCompile(`^(node\.attr|plugins|xpack)\.`)

// sharedSettings returns the settings of agreements that the server has, each with its default.
func (s *nodeSettings) sharedSettings() [][2]string {
	p, discovery := s.product, "zen"
	if major(s.version) >= 8 {
		discovery = "multi-node"
	}
	all := [][2]string{{"cluster.name", p.id}, {"discovery.type", discovery}}
	if !p.transportTLS {
		all = append(all, [2]string{p.tlsPrefix("transport") + "enabled", "false"})
	}
	if major(s.version) >= p.onByDefault { // before, the default depends on the licence
		all = append(all, [2]string{p.off[0], strconv.FormatBool(p.off[1] == "false")})
	}
	return all
}

// judgeEdit compares an edited file with the running server.
func (o *opensearch) judgeEdit(ctx context.Context, p *driver.Prediction, l *needs.List, s *nodeSettings, facts driver.Facts) {
	id, own, err := o.readOwn(ctx, "settings")
	if err != nil {
		return // Predict has named the edit as not checked
	}
	compare := func(name, setting, before, after string) {
		if at := s.values[setting]; before != after && !strings.Contains(at.Text, "${") {
			p.Changes = append(p.Changes, record.SettingChange{Name: name, Before: before, After: after, File: at.File, Line: at.Line})
		}
	}
	for _, setting := range s.sharedSettings() {
		name, usual := setting[0], setting[1]
		before, _ := own.Settings[name].(string)
		compare(name, name, cmp.Or(before, usual), cmp.Or(s.values[name].Text, usual))
	}
	if roles, set := s.values["node.roles"]; set && own.storesShards() && o.cached.Load().hasShardsOn(id) {
		next := node{Roles: strings.Split(strings.ReplaceAll(roles.Text, " ", ""), ",")}
		compare(dataRole, "node.roles", "true", strconv.FormatBool(next.storesShards()))
	}
	p.JudgeAgreements(facts, agreements...)

	var known struct{ Defaults map[string]any }
	_ = o.getLocal(ctx, "/_cluster/settings?flat_settings&include_defaults", &known) // without the list, no name counts as mistyped
	names := slices.Concat(slices.Collect(maps.Keys(known.Defaults)), slices.Collect(maps.Keys(own.Settings)))
	for _, name := range slices.Sorted(maps.Keys(s.values)) {
		if len(known.Defaults) > 0 && !slices.Contains(names, name) && !unlisted.MatchString(name) {
			at := needs.Place{File: s.values[name].File, Line: s.values[name].Line}
			if fault := needs.UnknownOption(at, name, names, fmt.Sprintf("line %d of %s has a setting that the server does not know", at.Line, at.File)); fault.Fatal {
				l.Faults = append(l.Faults, fault)
			}
		}
	}
}

// hasShardsOn reports whether a node has a copy of a shard. The receiver may be nil.
func (s *state) hasShardsOn(id string) bool {
	for _, index := range cmp.Or(s, new(state)).Routing.Indices {
		for _, copies := range index.Shards {
			if slices.ContainsFunc(copies, func(c shardCopy) bool { return c.Node == id }) {
				return true
			}
		}
	}
	return false
}

// conflicts returns the settings that the server rejects together.
func (s *nodeSettings) conflicts() (faults []needs.Fault) {
	reject := func(name, why string) {
		if s.values[name].Text != "" {
			faults = append(faults, needs.Fault{Place: s.at(name), Fatal: true, Cause: "the server rejects " + s.at(name).String() + " " + why, Advice: "remove that setting"})
		}
	}
	if s.values["discovery.type"].Text == "single-node" {
		reject("cluster.initial_cluster_manager_nodes", "on a single node")
		reject("cluster.initial_master_nodes", "on a single node")
	}
	for _, name := range s.removedBy(major(s.version)) {
		reject(name, "in this version")
	}
	if _, set := s.values["node.roles"]; set && major(s.version) < 8 {
		for _, old := range []string{"node.master", "node.data", "node.ingest"} {
			reject(old, "beside node.roles")
		}
	}
	for _, name := range []string{"index.number_of_shards", "index.number_of_replicas", "index.refresh_interval", "index.max_result_window"} {
		reject(name, "in the file of a node")
	}
	return append(faults, s.watermarkConflict()...)
}
