package text

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/condition"
	"github.com/replicante-io/playbooks/record"
)

// finding holds the texts for one kind of finding. The field `one` is the singular message. The field `many` is the plural message,
// with %d for the count, and defaults to the singular. If a finding has a single case, the placeholders CLUSTER, NODE and NAME in
// the advice are filled in from that case.
type finding struct {
	severity          record.Severity
	one, many, advice string
}

const (
	replaceCertificate = "run replictl node invite --node NODE -c CLUSTER, and then the repliagent join that it prints on the node"
	renewOwn           = "For the etcd and MongoDB of replicore apply, run replicore etcd renew on that machine. A replicore process that has ca renews its " +
		"own certificate; its log says why that fails. Otherwise write a new certificate over the file, for example with replicore ca issue."
	renewAuthority = "For an issuing certificate, run replicore ca init --new-issuing-key where the root's key is. For a root, add a new one to " +
		"ca_file everywhere, replace the certificates, and remove the old one."
)

// findings has the findings about the control plane and schedules. See clusterFindings for the others.
var findings = map[record.FindingCode]finding{
	record.FindingServerUnreachable: {record.SeverityError, "a server does not answer", "%d servers do not answer",
		"Check the address, and run systemctl status replicore on that machine. If the replicore process is gone for good, remove it from --server or the context."},
	record.FindingLoginRefused: {record.SeverityError, "the login is refused, so most checks could not be made", "",
		"The token may have expired: run replictl login, or get a new token. If nobody can log in, run replicore auth bootstrap on a replicore machine."},
	record.FindingIncomplete: {record.SeverityError, "not everything could be checked", "", "Remove the cause, and run replictl doctor again."},
	record.FindingNoLeader: {record.SeverityError, "no replicore process leads: runs do not continue, and what is known of nodes may be old", "",
		"Repair etcd or the store if they have findings. Otherwise, try again in a moment, and read the logs of the replicore processes."},
	record.FindingReplicaUnreachable: {record.SeverityError, "a replicore process does not answer the others", "%d replicore processes do not answer the others",
		"Check that it runs, and that the other replicore processes reach its api.advertise."},
	record.FindingReplicaNotReady: {record.SeverityError, "a replicore process is not ready", "%d replicore processes are not ready",
		"Remove the cause; the replicore process's log has more. It needs no restart."},
	record.FindingReplicaVersions: {record.SeverityWarning, "the replicore processes have different versions", "",
		"Finish the upgrade: install the same version on each replicore machine, and restart it."},
	record.FindingSingleReplica: {record.SeverityNote, "only one replicore process runs, so none can take over", "", "If there should be more, start them."},
	record.FindingClock: {record.SeverityWarning, "clocks differ, which shifts schedules, and at five minutes makes new certificates invalid", "",
		"Run NTP on each machine; timedatectl shows whether it works."},
	record.FindingEtcdUnreachable: {record.SeverityError, "a member of etcd does not serve", "%d members of etcd do not serve",
		"Start it, or correct etcd.endpoints; its log says why it does not start. No replicore process leads without a majority of the members."},
	record.FindingEtcdAlarm: {record.SeverityError, "etcd has an alarm, and refuses writes", "",
		"For NOSPACE, run etcdctl compact, etcdctl defrag --cluster and etcdctl alarm disarm. For CORRUPT, replace the member."},
	record.FindingEtcdSize: {record.SeverityWarning, "etcd is close to its quota, at which it refuses writes", "",
		"Run etcdctl compact and etcdctl defrag --cluster, or raise quota-backend-bytes."},
	record.FindingEtcdNotCompacted: {record.SeverityWarning, "etcd has never been compacted, so it grows until it is full", "",
		"Set auto-compaction-mode: periodic and auto-compaction-retention: 5m on each member, and restart them one after the other."},
	record.FindingEtcdDisagrees: {record.SeverityError, "the members of etcd have different data, so elections can fail", "",
		"Stop etcd on all three machines, and build a new one with replicore apply --rebuild, or by hand if it is your own. The store loses nothing."},
	record.FindingStoreFCV: {record.SeverityWarning, "the store's feature compatibility version (FCV) lags, so the next series of MongoDB could not open it", "",
		"Restart replicore-mongodb on one machine after the other, unless you have since the upgrade. Then run replicore store raise-fcv on one of them."},
	record.FindingMongodDown: {record.SeverityError, "a member of the store's MongoDB does not serve", "%d members of the store's MongoDB do not serve",
		"Start replicore-mongodb on that machine; its journal says why it does not start. Keep its data. If that is lost already, " +
			"run replicore apply --replace there, which refuses unless both other members serve."},
	record.FindingMongodRestarts: {record.SeverityError, "a member of the store's MongoDB keeps restarting", "%d members of the store's MongoDB keep restarting",
		"Read the log of its mongod, for example with journalctl -u replicore-mongodb. A full disk and a lack of memory are the usual causes. Keep its data."},
	record.FindingDiskFull: {record.SeverityError, "a disk of a control machine is full, so the store or etcd stops there", "%d disks of control machines are full, so the store or etcd stops there",
		"Make room on that disk, or enlarge it. Delete no file of the store or of etcd. The services then continue by themselves."},
	record.FindingDiskSize: {record.SeverityWarning, "a disk of a control machine is nearly full", "%d disks of control machines are nearly full",
		"Make room on that disk, or enlarge it. Delete no file of the store or of etcd."},
	record.FindingHookFails: {record.SeverityError, "a hook fails, so its alarms do not arrive", "%d hooks fail, so their alarms do not arrive",
		"Repair the receiver, or correct the hook's files on each control machine. Then run replictl notify test NAME, and replictl notify retry NAME."},
	record.FindingHooksDiffer: {record.SeverityError, "the replicore processes differ in a hook, so alarms depend on which one leads",
		"the replicore processes differ in %d hooks, so alarms depend on which one leads",
		"Give all control machines the same notify in replicore.yaml, and the same files. After a change of replicore.yaml, restart replicore there."},
	record.FindingMongodUnfit: {record.SeverityError, "an installed mongod could not open the store at its next start", "%d installed programs mongod could not open the store at their next start",
		"Install the series of MongoDB that the FCV names, before that machine or its replicore-mongodb restarts. Upgrade one series at a time."},
	record.FindingStoreUnreachable: {record.SeverityError, "the primary store does not answer: runs wait, and nodes and schedules could not be checked", "",
		"MongoDB replaces a lost primary within seconds. If it takes longer, repair the store; runs then continue by themselves. replicore store check on a replicore machine tries it. " +
			"Keep the data of each member, because it may have the only copy of the latest writes. If two control machines are lost for good, see docs/operations/backup.md."},
	record.FindingStoreProblem: {record.SeverityError, "the primary store has a problem", "the primary store has %d problems",
		"Remove the cause, and confirm that with replicore store check on a replicore machine."},
	record.FindingAuthorityUnusable: {record.SeverityError, "the certificate authority cannot be read, so no certificate is issued or renewed", "",
		"Restore the files that ca.cert_file and ca.key_file name, and let the replicore process's user read them."},
	record.FindingAuthorityEnds: {record.SeverityWarning, "the certificate of an authority expires soon", "%d certificates of authorities expire soon",
		renewAuthority},
	record.FindingAuthorityEnded: {record.SeverityError, "the certificate of an authority has expired", "%d certificates of authorities have expired",
		renewAuthority},
	record.FindingCertificateEnds: {record.SeverityWarning, "a certificate of the control plane expires soon",
		"%d certificates of the control plane expire soon", renewOwn},
	record.FindingCertificateEnded: {record.SeverityError, "a certificate of the control plane has expired",
		"%d certificates of the control plane have expired", renewOwn},
	record.FindingScheduleBroken: {record.SeverityError, "a schedule cannot start its run", "%d schedules cannot start their runs",
		"Correct the schedule or its playbook, and apply it. If it is not needed: replictl schedule delete NAME"},
	record.FindingScheduleRejected: {record.SeverityWarning, "the last start of a schedule was rejected", "the last starts of %d schedules were rejected",
		"Remove the cause, and start the missed run by hand: it is not tried again. replictl schedule get NAME has more."},
	record.FindingScheduleSuspended: {record.SeverityNote, "a schedule is suspended", "%d schedules are suspended",
		"To let it start runs again: replictl schedule resume NAME"},
}

// ForCheckup returns a copy of the checkup with the severity, message and advice of each finding filled in, sorted with the most
// severe first. It does not change a finding that already has a message.
func ForCheckup(c record.Checkup) record.Checkup {
	c.Findings = append(record.Findings{}, c.Findings...)
	for i := range c.Findings {
		f, about := &c.Findings[i], findings[c.Findings[i].Code]
		if ofCluster, is := clusterFindings[f.Code]; is {
			about = finding{condition.Severity(f.Code), ofCluster.one, ofCluster.many, ofCluster.advice}
		}
		if f.Message != "" || len(f.Cases) == 0 {
			continue
		}
		f.Severity, f.Message, f.Advice = about.severity, about.one, about.advice
		switch first := f.Cases[0]; {
		case strings.HasPrefix(string(f.Code), "etcd_") && c.Etcd != nil && c.Etcd.Embedded:
			f.Advice = "Check that the disk has room, and run systemctl restart replicore: its etcd then starts empty, and runs continue."
		case f.Count == 1:
			f.Advice = cmp.Or(first.Advice, strings.NewReplacer("CLUSTER", first.Cluster, "NODE", first.Name, "NAME", first.Name).Replace(f.Advice))
		}
		if f.Count > 1 && about.many != "" {
			f.Message = fmt.Sprintf(about.many, f.Count)
		}
	}
	slices.SortStableFunc(c.Findings, func(a, b record.Finding) int { return a.Severity.Compare(b.Severity) })
	return c
}

// ExpiredNode returns the status reason for a node whose certificate has expired.
func ExpiredNode(n *record.Node) string {
	return "its certificate expired at " + Time(n.Certificate.NotAfter) + "; " + strings.NewReplacer("CLUSTER", n.ClusterID, "NODE", n.NodeID).Replace(replaceCertificate)
}

// ClockOffset says how far a clock is ahead of or behind another machine's clock. The second argument names that machine.
func ClockOffset(offset time.Duration, other string) string {
	if offset < 0 {
		return "its clock is " + offset.Abs().Round(time.Second).String() + " behind that of " + other
	}
	return "its clock is " + offset.Round(time.Second).String() + " ahead of that of " + other
}

// Bytes formats a size in MiB, with one decimal.
func Bytes(n int64) string { return fmt.Sprintf("%.1f MiB", float64(n)/(1<<20)) }
