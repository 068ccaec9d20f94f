package mysql

import (
	"context"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// This file judges the next start of a member of Group Replication.

var groupAgreements = []driver.Agreement{
	{Kind: record.HarmAgainstMembers, Effect: "its group would not let it join", Way: "to make it, stop all members, and bootstrap the group again",
		Settings: []string{groupName, "group_replication_enforce_update_everywhere_checks", "group_replication_gtid_assignment_block_size",
			"group_replication_view_change_uuid", "group_replication_paxos_single_leader", "group_replication_communication_stack", "default_table_encryption"}},
	{Kind: record.HarmAgainstMembers, Effect: "its group would not let it join", Settings: []string{singlePrimary},
		Way: "change the mode with group_replication_switch_to_single_primary_mode() or group_replication_switch_to_multi_primary_mode()"},
	{Kind: record.HarmAgainstMembers, Effect: "Group Replication would not start", Settings: []string{"gtid_mode", "log_bin", "log_replica_updates", "binlog_format"}},
}

// judgeGroupStart adds the harms of a member's next start. Call it after markLostPlugins.
func (n *nextStart) judgeGroupStart(ctx context.Context, p *driver.Prediction, f driver.Facts) {
	own := n.own
	harm := func(kind record.HarmKind, setting, cause, advice string) {
		p.Harms = append(p.Harms, record.Harm{Kind: kind, Setting: setting, Cause: cause, Advice: advice})
	}
	const alone = " Clients could write to it, and those writes would not reach the group."
	startsWritable := n.readOnly.unknown == nil && !n.startsWith(readOnly) && !n.startsWith(superReadOnly)
	switch {
	case slices.ContainsFunc(n.plugins.loaded, func(p plugin) bool { return p.name == "group_replication" && p.lost }):
		harm(record.HarmOwnCluster, "group_replication", "It would start without the plugin group_replication, and so outside its group.",
			"Restore the plugin's library, and the option that loads it.")
	case n.startsOn(groupBootstrap):
		harm(record.HarmOwnCluster, groupBootstrap, "With "+n.source(groupBootstrap)+", it would bootstrap a group of its own."+alone, "Turn that option off.")
	case n.startsOff(groupAtStart) && startsWritable:
		harm(record.HarmWritableReplica, groupAtStart, "With "+groupAtStart+" off, it would start outside its group, and writable."+alone,
			"Run SET PERSIST "+groupAtStart+" = ON. Or run SET PERSIST_ONLY "+superReadOnly+" = ON, and a run lets it join after its start.")
	}
	p.JudgeAgreements(f, groupAgreements...)
	for _, name := range []string{"group_replication_group_seeds", "group_replication_local_address"} {
		if n.variables[name].origin == fromSQL && n.getsDefault(name) {
			harm(record.HarmAgainstMembers, name, "Only a command has set "+name+", so it would not find its group after its start.", "Set it with SET PERSIST.")
		}
	}
	rows, err := own.query(ctx, "SELECT 1 FROM mysql.slave_master_info WHERE channel_name = 'group_replication_recovery' AND user_name <> ''")
	if err != nil {
		p.AddNotChecked("the driver may not read whether the login for distributed recovery is stored")
	} else if len(rows) == 0 {
		harm(record.HarmCannotFollow, "group_replication_recovery", "It has no stored login for distributed recovery, so it could not fetch the writes that it misses during its stop.",
			"Run CHANGE REPLICATION SOURCE TO SOURCE_USER = …, SOURCE_PASSWORD = … FOR CHANNEL 'group_replication_recovery' on it.")
	}
}

// reviewGroup returns the harm of a member that has come back in another group than it has left.
func reviewGroup(was, is fields) []record.Harm {
	const advice = "Stop the server at once, because its writes do not reach the group. Then check "
	switch {
	case was[factFounded] == "":
	case !is.is(factInGroup):
		return []record.Harm{{Kind: record.HarmOwnCluster, Setting: groupName, Cause: "The server has started without Group Replication.",
			Advice: advice + groupName + " and the option that loads the plugin."}}
	case is[factFounded] != "" && is[factFounded] != was[factFounded] && is.number(factGroupSize) == 1:
		return []record.Harm{{Kind: record.HarmOwnCluster, Setting: groupBootstrap, Cause: "The server has bootstrapped a new group instead of joining its own.",
			Advice: advice + groupBootstrap + " in its option files and command line."}}
	}
	return nil
}
