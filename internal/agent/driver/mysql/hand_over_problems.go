package mysql

import (
	"errors"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// problemList collects the reasons against a hand-over.
type problemList []handover.Problem

// addIf adds a problem if it applies.
func (l *problemList) addIf(applies bool, p handover.Problem) {
	if applies {
		*l = append(*l, p)
	}
}

// take adds an error that is a problem, and returns any other.
func (l *problemList) take(err error) error {
	if problem, is := errors.AsType[*handover.Problem](err); is {
		*l = append(*l, *problem)
		return nil
	}
	return err
}

// judge returns what keeps this server out of a hand-over, and what only keeps it from becoming the primary.
func (i *inspection) judge(file *driver.HandOverConfig) (problems, barred problemList) {
	own := i.own
	problems.addIf(!own.isMaria() && own.Variables["gtid_mode"] != "ON", handover.Refusal("its gtid_mode is not ON").Advise("turn GTIDs on in all members"))
	problems.addIf(own.isMaria() && !own.is("gtid_strict_mode"),
		handover.Refusal("its gtid_strict_mode is off").Advise("turn it on in all members, with SET GLOBAL and in an option file"))
	if own.link() == nil {
		return slices.Concat(problems, i.ofLogin, i.ofStart, i.asSource(), i.asPrimary(file)), nil
	}
	return slices.Concat(problems, i.asReplica(), i.ofLogin), slices.Concat(i.ofStart, i.asSource(), i.asSuccessor())
}

// asSource returns what keeps the server's writes from reaching its replicas.
func (i *inspection) asSource() (l problemList) {
	l.addIf(!i.own.is("log_bin"), handover.Refusal("it has no binary log").Advise("set log_bin in an option file, and restart it"))
	l.addIf(i.own.Variables["binlog_storage_engine"] != "",
		handover.Refusal("the hand-over does not support a binary log in a storage engine").Advise("use primary: in_place"))
	l.addIf(len(i.unlogged) > 0, handover.Refusal("its binary log leaves out the writes to %s", machine.Some(i.unlogged)).
		Advise("remove binlog_do_db and binlog_ignore_db, and copy that data to the replicas"))
	return l
}

func (i *inspection) asPrimary(file *driver.HandOverConfig) (l problemList) {
	l.addIf(i.own.isReadOnly(), handover.Delay("it is read-only, and has no source"))
	l.addIf(i.filtered, handover.Refusal("it has a replication filter, so it would miss writes as a replica").Advise("remove its replicate_* options"))
	accepted := file.Accepts("events")
	l.addIf(len(i.events) > 0 && !accepted, handover.Refusal("its scheduled events would not run on the new primary: %s", namesOf(i.events)).
		Advise("let the actions leave and arrive disable and enable them, and add events to datastore.hand_over.accept"))
	unstoppable := i.privileged.definersOf(i.events)
	l.addIf(len(unstoppable) > 0 && accepted && !file.ByActions, handover.Refusal("read_only would not stop its scheduled events: %s", namesOf(unstoppable)).
		Advise("give them a definer without %s, or let the action leave disable them", i.privileged.right))
	return slices.Concat(l, i.privileged.problems(file), i.work.problems())
}

func (w runningWork) problems() (l problemList) {
	l.addIf(w.longWrite != "", handover.Delay("connection %s is running a long write or a schema change", w.longWrite).
		Advise("wait for its end, or run KILL %s", w.longWrite))
	l.addIf(w.preparedXA, handover.Delay("it has a prepared XA transaction").Advise("if it stays in XA RECOVER, commit it or roll it back"))
	return l
}

func (i *inspection) asReplica() (l problemList) {
	own, link := i.own, i.own.link()
	if fault := linkFault(link); fault != nil {
		why := fault.Value()
		if why.Key == record.ReasonReplicationStopped {
			why.Advice = "start it"
		}
		l = append(l, handover.Delay("%s", why.Cause).Advise("%s", why.Advice))
	}
	l.addIf(!own.isReadOnly(), handover.Refusal("it is a replica, but takes writes").Advise("turn read_only on, with SET GLOBAL and in an option file"))
	l.addIf(link["auto_position"] == "0" || link["using_gtid"] == "No", handover.Refusal("its replication does not find its position by GTIDs").
		Advise("stop its replication, run %s, and start it", own.choose("CHANGE MASTER TO MASTER_USE_GTID = slave_pos", "CHANGE REPLICATION SOURCE TO SOURCE_AUTO_POSITION = 1")))
	return l
}

func (i *inspection) asSuccessor() (l problemList) {
	own := i.own
	const another = "choose another successor, or "
	l.addIf(own.is("log_bin") && !i.details.Relays, handover.Refusal("it does not log the writes that it replicates").
		Advise("set %s in an option file, and restart it", own.choose("log_slave_updates", "log_replica_updates")))
	l.addIf(i.details.Link.Delayed, handover.Refusal("it is a delayed replica").Advise(another+"remove its delay"))
	l.addIf(i.filtered, handover.Refusal("it has a replication filter, so it may lack data").Advise(another+"remove the filter, and load a new copy"))
	l.addIf(!slices.Contains([]string{"", "None"}, own.link()["until_condition"]),
		handover.Refusal("its replication was started with UNTIL").Advise(another+"start its replication without that condition"))
	for _, name := range []string{"offline_mode", "transaction_read_only", "tx_read_only"} {
		l.addIf(own.is(name), handover.Refusal("its %s is on, so clients could not write to it", name).Advise(another+"turn that off"))
	}
	return l
}
