package mysql

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// filterNames are the replication filters that a command can set, but that the server does not save.
var filterNames = []string{"replicate_do_db", "replicate_ignore_db", "replicate_do_table", "replicate_ignore_table",
	"replicate_wild_do_table", "replicate_wild_ignore_table", "replicate_rewrite_db"}

const (
	mariaFilterOrigins = "SELECT variable_name AS name, global_value_origin = 'SQL' AS by_command FROM information_schema.system_variables " +
		"WHERE variable_name LIKE 'REPLICATE%'"
	mysqlFilterOrigins = "SELECT filter_name AS name, configured_by NOT LIKE 'STARTUP%' AS by_command FROM performance_schema.replication_applier_filters"
)

// filter returns the rules of a replication filter in a fixed order.
func (s *server) filter(name string) string {
	return strings.Join(slices.Sorted(strings.SplitSeq(s.link()[name], ",")), ",")
}

// readFilters returns a replica's replication filters as if they were variables.
func (s *server) readFilters(ctx context.Context) (variables, error) {
	var origins []fields
	if slices.ContainsFunc(filterNames, func(name string) bool { return s.filter(name) != "" }) {
		var err error
		if origins, err = s.query(ctx, s.choose(mariaFilterOrigins, mysqlFilterOrigins)); err != nil && !isMissingRight(err) {
			return nil, err
		}
	}
	return s.filters(origins), nil
}

func (s *server) filters(origins []fields) variables {
	all := variables{}
	for _, name := range filterNames {
		v := variable{value: s.filter(name)}
		switch at := slices.IndexFunc(origins, func(row fields) bool { return strings.EqualFold(row["name"], name) }); {
		case v.value == "":
		case at < 0:
			v.origin = fromUnknown
		case origins[at]["by_command"] != "0":
			v.origin = fromSQL
		}
		all[name] = v
	}
	return all
}

// filtersFrom maps the filters that have one of the origins to the hashes of their rules.
func (all variables) filtersFrom(origins ...origin) map[string]string {
	hashes := map[string]string{}
	for _, name := range filterNames {
		if v := all[name]; v.value != "" && slices.Contains(origins, v.origin) {
			hashes[name] = driver.Private(v.value).Hash
		}
	}
	return hashes
}

// dropsFilter reports whether a restart is certain to undo what a command has done to a filter. An edit of the files is no such harm.
func (n *nextStart) dropsFilter(name string) bool {
	v, options := n.variables[name], n.options
	if n.own.link() == nil || options.err != nil || n.readOnly.unknown != nil || v.origin != fromSQL && (v.origin != fromUnknown || options.anyEdited) ||
		slices.ContainsFunc(options.unlisted, func(o namedOption) bool { return strings.HasSuffix(o.name, "."+name) }) { // a filter of a named connection
		return false
	}
	o, set := options.values[name]
	if !set {
		return v.value != ""
	}
	// A server respells the rules for a channel, and those that rewrite a database.
	result, _ := v.compare(name, o)
	return result == differs && v.origin == fromSQL && name != "replicate_rewrite_db" && !strings.Contains(o.value, ":")
}

// judgeFilters adds a harm for each filter that a restart drops. Replication would apply what the filter keeps out, such as a DELETE of
// rows that only this replica has. If the server does not start its replication itself, the driver leaves it stopped.
func (n *nextStart) judgeFilters(report *record.StartReport) {
	waits := n.skipsReplication() != ""
	for _, name := range filterNames {
		harm := record.Harm{Kind: record.HarmLosesData, Setting: name,
			Cause:  "Its replication would start without the filter " + name + " that was set by command, and its data would change accordingly.",
			Advice: "Write the present rules of " + name + " into an option file, or undo the command."}
		switch {
		case !n.dropsFilter(name), waits && !n.own.link().is("replica_sql_running"):
			continue
		case waits:
			harm.Kind, harm.Cause = record.HarmCannotFollow, "Its replication would stay stopped, because the restart drops the filter "+name+" that was set by command."
		}
		report.Harms = append(report.Harms, harm)
	}
}

// judgeFilters returns a problem if the restart has dropped a filter that may have been set by command. The result "blocks" is true
// if replication must stay stopped.
func (was savedState) judgeFilters(own *server) (blocks bool, problem error) {
	lost := strings.Join(slices.DeleteFunc(slices.Sorted(maps.Keys(was.Filters)), func(name string) bool {
		return was.Filters[name] == driver.Private(own.filter(name)).Hash
	}), ", ")
	if lost == "" {
		return false, nil
	}
	changed := "the restart has changed the replication filter " + lost
	if slices.Contains(was.Threads, applier) && stopped(own.link(), "sql") {
		return true, reason.New(record.ReasonReplicationStopped, "%s, so replication was not started", changed).
			Advise("set the filter again, or run START REPLICA to accept the change")
	}
	return false, reason.Errorf("%s", changed).
		Advise("unless you intended that, set the filter again, add it to an option file, and check the replica's data")
}
