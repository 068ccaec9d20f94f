package record

// ReasonKey identifies the cause of a NodeReason, whatever its wording. Keys are stable, and later versions may add more. One cause has
// the same key in each kind of reason: a paused replay makes a replica both unhealthy and unsafe to stop.
type ReasonKey string

// needPerson has the keys of the states that no waiting ends. A state that may pass by itself, as just after a start, has another key.
var needPerson = map[ReasonKey]bool{
	ReasonNotMember: true, ReasonReplayPaused: true, ReasonReplicationStopped: true, ReasonReplicationError: true,
	ReasonReplicationLogin: true, ReasonLogGone: true, ReasonErrantWrites: true, ReasonNoSource: true, ReasonNotRelayed: true,
	ReasonSecondPrimary: true, ReasonDiskOffline: true, ReasonAfterStartFailed: true, ReasonSentinelDown: true, ReasonTooOld: true,
	ReasonMissedWrites: true, ReasonNoSlot: true,
}

// NeedsPerson reports whether only a person can end the reason's cause. It depends on the key alone, and is false for an unknown key.
func (r NodeReason) NeedsPerson() bool { return needPerson[r.Key] }

// afterStart has the keys of the states that a sound server passes through after its start.
var afterStart = map[ReasonKey]bool{
	ReasonServerDown: true, ReasonNoAnswer: true, ReasonStarting: true, ReasonStopping: true, ReasonNotJoined: true, ReasonSyncing: true,
	ReasonLag: true, ReasonNotReplicating: true, ReasonNotListed: true, ReasonRoleConflict: true, ReasonNoLeader: true, ReasonRoleMoving: true,
	ReasonUnassigned: true, ReasonManagerLost: true, ReasonSentinelDown: true, ReasonUnfinished: true, ReasonWarmingUp: true,
	ReasonStopOrdered: true, ReasonAgentUnreachable: true, ReasonReplicationStopped: true, ReasonNoQuorum: true, ReasonTooFewReplicas: true,
	ReasonReadOnly: true, ReasonPrimaryLost: true, ReasonSentinelQuorum: true,
	ReasonProbe: true, ReasonOlderAgent: true, ReasonOlderAgentMessage: true, // their causes are unknown
}

// FollowsStart reports whether a sound server may have the reason for a moment after its start.
func (r NodeReason) FollowsStart() bool { return r.Logged == "" && afterStart[r.Key] }

// The server itself.
const (
	ReasonServerDown     ReasonKey = "server_down"     // The server does not run.
	ReasonNoAnswer       ReasonKey = "no_answer"       // The server does not answer in time.
	ReasonStarting       ReasonKey = "starting"        // The server is starting, recovering or loading its data.
	ReasonStopping       ReasonKey = "stopping"        // The server is shutting down.
	ReasonNotMember      ReasonKey = "not_member"      // The server is not a member of its cluster.
	ReasonNotJoined      ReasonKey = "not_joined"      // The server has yet to learn from the other members that it is one of them.
	ReasonDiskError      ReasonKey = "disk_error"      // The server cannot write to its disk.
	ReasonDiskOffline    ReasonKey = "disk_offline"    // The server has given up a data directory until it restarts.
	ReasonDiskFull       ReasonKey = "disk_full"       // A disk or a quota is full, or nearly full.
	ReasonOutOfMemory    ReasonKey = "out_of_memory"   // The server has reached its limit of memory.
	ReasonAlarm          ReasonKey = "alarm"           // The datastore has raised an alarm or a block.
	ReasonReadOnly       ReasonKey = "read_only"       // A server that should take writes is read-only.
	ReasonRefusesQueries ReasonKey = "refuses_queries" // The server runs, and turns its clients away.
	ReasonWritesPaused   ReasonKey = "writes_paused"   // A hand-over, a command or flow control has paused writes.
)

// Replication.
const (
	ReasonSyncing            ReasonKey = "syncing"             // The server is copying the data of another member, or rolling back to it.
	ReasonLag                ReasonKey = "lag"                 // The replica is too far behind, or its lag cannot be measured.
	ReasonReplayPaused       ReasonKey = "replay_paused"       // The replica receives changes, and does not apply them.
	ReasonNotReplicating     ReasonKey = "not_replicating"     // The replica has no working link to its source.
	ReasonReplicationStopped ReasonKey = "replication_stopped" // Somebody has stopped replication, or has never started it.
	ReasonReplicationError   ReasonKey = "replication_error"   // Replication has stopped on an error.
	ReasonReplicationLogin   ReasonKey = "replication_login"   // The source refuses the replica's login.
	ReasonLogGone            ReasonKey = "log_gone"            // The source no longer has the log that the replica needs.
	ReasonNoSource           ReasonKey = "no_source"           // The replica has lost the setting that names its source, or that source has another database.
	ReasonNoSlot             ReasonKey = "no_slot"             // The source lacks the replication slot that the replica names, or has invalidated it.
	ReasonInactiveSlot       ReasonKey = "inactive_slot"       // A replication slot without a consumer holds much of the server's log.
	ReasonNotRelayed         ReasonKey = "not_relayed"         // A replica in a chain does not pass the primary's writes on.
	ReasonMissedWrites       ReasonKey = "missed_writes"       // The replica is known to lack writes that replication will never bring.
	ReasonPrimaryLost        ReasonKey = "primary_lost"        // The primary or the source is down, unhealthy, or cannot be queried.
	ReasonNotListed          ReasonKey = "not_listed"          // The primary or the failover manager does not count the server as a replica.
	ReasonRoleConflict       ReasonKey = "role_conflict"       // Members disagree about which of them is the primary.
	ReasonSecondPrimary      ReasonKey = "second_primary"      // Another member is a primary too, or has left this one, and nothing settles that by itself.
	ReasonErrantWrites       ReasonKey = "errant_writes"       // The replica has writes that its primary lacks.
	ReasonTooOld             ReasonKey = "too_old"             // A replica runs an earlier release series than its primary, and may be unable to load that primary's dump.
)

// Quorums and failover.
const (
	ReasonNoLeader       ReasonKey = "no_leader"        // The server knows no primary or leader.
	ReasonNoQuorum       ReasonKey = "no_quorum"        // Too few voters answer to elect a leader.
	ReasonRoleMoving     ReasonKey = "role_moving"      // An election, a failover or a promotion is under way.
	ReasonTooFewReplicas ReasonKey = "too_few_replicas" // Writes need more replicas than are in sync.
	ReasonUnassigned     ReasonKey = "unassigned"       // A slot, a partition or a copy of a shard has no server.
	ReasonSentinelDown   ReasonKey = "sentinel_down"    // The node's own Sentinel does not answer.
	ReasonManagerLost    ReasonKey = "manager_lost"     // The DCS, the controller or the Sentinel cannot tell the state of the cluster.
	ReasonSentinelQuorum ReasonKey = "sentinel_quorum"  // Too few Sentinels answer to fail over.
	ReasonFailoverPaused ReasonKey = "failover_paused"  // Somebody has switched the automatic failover off.
	ReasonLeftPaused     ReasonKey = "left_paused"      // An agent has paused the automatic failover for a stop of the primary, and has not resumed it yet.
	ReasonNoCandidate    ReasonKey = "no_candidate"     // No other member can become the primary.
	ReasonStaleMember    ReasonKey = "stale_member"     // The datastore still lists a member that has long been down.
)

// What a stop would harm.
const (
	ReasonQuorumAtRisk    ReasonKey = "quorum_at_risk"     // The quorum needs this member, because others are not ready.
	ReasonLastCopy        ReasonKey = "last_copy"          // The node has the last copy or replica that is caught up.
	ReasonNeededForWrites ReasonKey = "needed_for_writes"  // Writes need this replica, because others are not ready.
	ReasonNoSpare         ReasonKey = "no_spare"           // The topology has no member to spare, so a stop interrupts clients.
	ReasonFeedsMember     ReasonKey = "feeds_member"       // Another member is copying data from this server, or a stop would wait for it.
	ReasonMembersUnknown  ReasonKey = "members_unknown"    // The driver cannot see the other members.
	ReasonLosesData       ReasonKey = "loses_data"         // The server would not come back with all of its data.
	ReasonLostSlot        ReasonKey = "lost_slot"          // The next primary lacks a logical slot.
	ReasonMayNotCatchUp   ReasonKey = "may_not_catch_up"   // After a stop, the replica may be unable to catch up.
	ReasonSettingInTheWay ReasonKey = "setting_in_the_way" // A setting of the datastore makes a restart unsafe.
	ReasonOtherWork       ReasonKey = "other_work"         // A backup, a lock or other work is under way.
	ReasonHandOverRefused ReasonKey = "hand_over_refused"  // The datastore has refused to begin a hand-over.
)

// What the next start needs.
const (
	ReasonUnmetNeed      ReasonKey = "unmet_need"        // The machine lacks something that the next start needs, and the start may fail.
	ReasonNoStartAtBoot  ReasonKey = "no_start_at_boot"  // After a reboot, the server would not be started, or its start may fail.
	ReasonDataGoneAtBoot ReasonKey = "data_gone_at_boot" // After a reboot, the server's data would be missing.
	ReasonDataNotKept    ReasonKey = "data_not_kept"     // A new container would not have the server's data.
	ReasonOtherContainer ReasonKey = "other_container"   // A new container would differ from this one, and may fail.
	ReasonOtherSeries    ReasonKey = "other_series"      // Another release series is installed, so the next start would be an upgrade or a downgrade.
)

// OfNextStart reports whether a reason comes from the agent's check of what the next start needs.
func (k ReasonKey) OfNextStart() bool {
	return k == ReasonUnmetNeed || k == ReasonOtherSeries || k == ReasonDataNotKept || k == ReasonOtherContainer || k.OfBoot()
}

// OfBoot reports whether only a reboot or a power cut would show a reason's cause.
func (k ReasonKey) OfBoot() bool { return k == ReasonNoStartAtBoot || k == ReasonDataGoneAtBoot }

// The agent and its machine.
const (
	ReasonNoHandOver         ReasonKey = "no_hand_over"        // The agent cannot, or may not, hand the primary's role over.
	ReasonHeld               ReasonKey = "held"                // A hold has taken the node out of service.
	ReasonStopOrdered        ReasonKey = "stop_ordered"        // A restart, a reboot or a shutdown has been ordered.
	ReasonUnfinished         ReasonKey = "unfinished"          // The agent has yet to finish a hand-over or a start.
	ReasonAfterStartFailed   ReasonKey = "after_start_failed"  // The command in `after_start` has failed. The agent repeats it, so its repair is enough.
	ReasonWarmingUp          ReasonKey = "warming_up"          // The agent has just started, and has to watch the server first.
	ReasonUnit               ReasonKey = "unit"                // The systemd unit is wrong, is started by hand, or has too short a timeout.
	ReasonSharedMachine      ReasonKey = "shared_machine"      // The machine also runs another server.
	ReasonWarning            ReasonKey = "warning"             // The agent has a warning that does not affect the server's health.
	ReasonProbe              ReasonKey = "probe"               // A user's probe or health reading gives the cause, in its own words.
	ReasonQueryFailed        ReasonKey = "query_failed"        // The server runs, and the driver cannot query it, for example with a wrong password.
	ReasonCertificateExpired ReasonKey = "certificate_expired" // The driver cannot query the server, because the server's certificate has expired.
	ReasonMissingRight       ReasonKey = "missing_right"       // The driver's user lacks a privilege.
	ReasonUnknownValue       ReasonKey = "unknown_value"       // The server reports a value that the agent does not know.
	ReasonUnsupported        ReasonKey = "unsupported"         // The driver does not support this version or topology.
	ReasonSettingsUnread     ReasonKey = "settings_unread"     // The agent cannot tell all settings of the next start.
	ReasonAgentUnreachable   ReasonKey = "agent_unreachable"   // The agent does not report.
	ReasonBadReport          ReasonKey = "bad_report"          // The agent's report is incomplete, or cannot be used.
	ReasonDisabled           ReasonKey = "disabled"            // A person has disabled the node.
	ReasonOlderAgent         ReasonKey = "older_agent"         // A third-party agent or a stored record gives a cause and advice, but no key.
	ReasonOlderAgentMessage  ReasonKey = "older_agent_message" // A third-party agent or a stored record gives only a message.
)
