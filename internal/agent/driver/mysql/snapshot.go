package mysql

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// The facts of a snapshot. A fact is missing if it is unknown or does not apply.
const (
	factGaleraSize = "galera_size"
	factGaleraUUID = "galera_uuid" // set only in a primary component
	factGaleraView = "galera_view" // counts the changes of membership since the bootstrap, starting at 1
	factInGroup    = "in_group"    // set if the server has the name of a group
	factFounded    = "founded"     // see group.Founded
	factGroupSize  = "group_size"
	factLSN        = "lsn"        // InnoDB's log sequence number, which only grows
	factCheckpoint = "checkpoint" // the log sequence number that the next start reaches unless it has lost data
	factSources    = "sources"    // the marks of the servers from which this server replicates, directly or not
	factRelatives  = "relatives"  // the marks of this server, of its sources, and of the direct replicas of all these servers
	factFilters    = "filters"    // the names of the replication filters that were set by command
	factApplies    = "applies"    // set unless the SQL thread is stopped without an error
)

// settingSource is the name under which a snapshot lists the address of a replica's source.
const settingSource = "replication source"

const snapshotCounters = `'wsrep_cluster_conf_id', 'innodb_lsn_current', 'innodb_lsn_last_checkpoint',
	'innodb_redo_log_current_lsn', 'innodb_redo_log_checkpoint_lsn'`

// Snapshot implements driver.Snapshotter.
func (m *mysql) Snapshot(ctx context.Context) (none driver.Snapshot, err error) {
	own, err := m.read(ctx, m.config.Address)
	if err != nil {
		return none, err
	}
	all, err := own.readVariables(ctx)
	if err != nil {
		return none, err
	}
	counters, err := own.readCounters(ctx, snapshotCounters)
	if err != nil {
		return none, err
	}
	s := driver.Snapshot{Settings: all.settings()}
	if own.isGalera() { // a state transfer may replace a node's files, so the log sequence number proves nothing
		s.Facts = fields{factGaleraSize: own.Variables["wsrep_cluster_size"], factGaleraUUID: own.galeraMark(), factGaleraView: counters["wsrep_cluster_conf_id"]}
		return s, nil
	}
	if own.isGroup() { // so may a clone
		s.Facts = fields{factInGroup: "true", factFounded: own.Group.Founded, factGroupSize: strconv.Itoa(len(own.view()))}
		return s, nil
	}
	s.Facts = fields{factLSN: cmp.Or(counters["innodb_lsn_current"], counters["innodb_redo_log_current_lsn"]),
		factCheckpoint: cmp.Or(counters["innodb_lsn_last_checkpoint"], counters["innodb_redo_log_checkpoint_lsn"])}
	if all["innodb_flush_log_at_trx_commit"].value == "0" { // commits are acknowledged before their log is written
		s.Facts[factCheckpoint] = s.Facts[factLSN]
	}
	maps.Copy(s.Facts, m.askRelatives(ctx, own))
	s.Settings[settingSource] = driver.Public("")
	if own.link() != nil {
		s.Settings[settingSource] = driver.Public(own.sourceAddress())
		s.Facts[factFilters] = strings.Join(slices.Sorted(maps.Keys(all.filtersFrom(fromSQL))), " ")
		if !stopped(own.link(), "sql") {
			s.Facts[factApplies] = "true"
		}
	}
	return s, nil
}

// askRelatives returns factSources and factRelatives. It leaves a fact out unless all servers of that list have answered.
func (m *mysql) askRelatives(ctx context.Context, own *server) fields {
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	chain := []*server{own}
	for last := own; last.link() != nil; last = chain[len(chain)-1] {
		source := m.askServer(ctx, last.sourceAddress())
		if source.err() != nil || unsupportedSource(chain, source.Server) != nil {
			return nil
		}
		chain = append(chain, source.Server)
	}
	facts, relatives := fields{factSources: marksOf(chain[1:])}, slices.Clone(chain)
	for _, s := range chain {
		connected, err := s.replicas(ctx)
		if err != nil {
			return facts
		}
		for _, r := range m.askReplicas(ctx, connected) {
			if r.err() != nil {
				return facts
			}
			relatives = append(relatives, r.Server)
		}
	}
	facts[factRelatives] = marksOf(relatives)
	return facts
}

func marksOf(servers []*server) string {
	var marks []string
	for _, s := range servers {
		marks = append(marks, cmp.Or(s.galeraMark(), s.Variables[groupName], s.mark()))
	}
	return strings.Join(marks, " ")
}

// Review implements driver.Snapshotter.
func (*mysql) Review(before, after driver.Snapshot) []record.Harm {
	was, is := fields(before.Facts), fields(after.Facts)
	harms := append(reviewGalera(was, is), reviewGroup(was, is)...)
	if lsn := is.number(factLSN); lsn > 0 && lsn < was.number(factCheckpoint) {
		harms = append(harms, record.Harm{Kind: record.HarmLosesData, Setting: "datadir",
			Cause:  "The server has started with empty or older data: InnoDB's log sequence number is lower than before the stop.",
			Advice: "Check in its log whether it was killed, check datadir in its option files, and check that the data volume is mounted."})
	}
	source, relatives := after.Settings[settingSource], strings.Fields(was[factRelatives])
	related := slices.ContainsFunc(strings.Fields(is[factSources]), func(mark string) bool { return slices.Contains(relatives, mark) })
	if source != before.Settings[settingSource] && is[factSources] != "" && len(relatives) > 0 && !related {
		harms = append(harms, record.Harm{Kind: record.HarmForeignSource, Setting: settingSource,
			Cause:  "Its replication source is now " + source.Text + ", which was not in its cluster before the stop.",
			Advice: "Stop its replication, and check its data. Look for the stale source in init_file and in its saved replication settings."})
	}
	for name := range strings.FieldsSeq(was[factFilters]) {
		if is.is(factApplies) && after.Settings[name] != before.Settings[name] {
			harms = append(harms, record.Harm{Kind: record.HarmLosesData, Setting: name,
				Cause:  "Its replication has started without the filter " + name + " that was set by command.",
				Advice: "Stop its replication, set the filter again, and check its data. Add the filter to the option files of the replicas that need it."})
		}
	}
	return harms
}

func reviewGalera(was, is fields) []record.Harm {
	const advice = "Stop the node at once, because its writes do not reach the other nodes. Then check "
	switch {
	case was[factGaleraUUID] == "" || was.number(factGaleraSize) <= 1:
	case is[factGaleraSize] == "":
		return []record.Harm{{Kind: record.HarmOwnCluster, Setting: "wsrep_on", Cause: "The node has started without Galera.",
			Advice: advice + "wsrep_on and wsrep_provider in its option files."}}
	case is[factGaleraUUID] == "": // the node has not joined any cluster yet
	case is.number(factGaleraSize) == 1 && is.number(factGaleraView) == 1:
		return []record.Harm{{Kind: record.HarmOwnCluster, Setting: clusterAddress,
			Cause:  "The node has bootstrapped a new cluster instead of rejoining its cluster of " + was[factGaleraSize] + ".",
			Advice: advice + clusterAddress + " and " + newCluster + " in its option files and command line."}}
	case is[factGaleraUUID] != was[factGaleraUUID]:
		return []record.Harm{{Kind: record.HarmForeignSource, Setting: clusterAddress, Cause: "The node has joined a Galera cluster with another UUID.",
			Advice: advice + clusterAddress + " in its option files."}}
	}
	return nil
}
