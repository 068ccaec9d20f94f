// Package checkup diagnoses an installation for replictl doctor. It changes nothing, and needs no leader. An unreachable component
// is reported as a finding, not as an error.
package checkup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// answerTimeout is the timeout for querying the store or a replica. It is longer than a replica's own timeout for its store.
const answerTimeout = 5 * time.Second

// Examiner runs checkups. See api.Config for its fields.
type Examiner struct {
	Store     store.Store
	StoreKind string
	Rights    *auth.Rights
	Clusters  *view.Clusters
	Etcd      func(context.Context) record.EtcdState

	EtcdVoters  func(context.Context) (record.EtcdState, []record.Voter, error)
	StoreVoters func(context.Context) ([]record.Voter, error)
	StoreFCV    func(context.Context) (string, error)
}

// Replica is a replica to examine: a member of the election, with a function that fetches its state.
type Replica struct {
	Name, Version, URL string
	Ask                func(context.Context) (record.ReplicaState, error)
}

// exam is a checkup in progress.
type exam struct {
	with   *Examiner
	only   string // the only cluster to examine, or ""
	agents agentCount
	record.Checkup
}

// answer is the result of querying one replica.
type answer struct {
	record.ReplicaState
	err    error
	offset time.Duration // the offset of the replica's clock
}

// Examine checks the parts of the installation that the caller may read, and stops early if ctx ends. replicas[0] must be this
// replica. The leader's name is "" if there is no leader. If a cluster is named, other clusters and their schedules are left out.
func (e *Examiner) Examine(ctx context.Context, replicas []Replica, leader, cluster string) record.Checkup {
	x := &exam{with: e, only: cluster, Checkup: record.Checkup{TS: record.Now(), Replica: replicas[0].Name, Store: &record.StoreState{Kind: e.StoreKind}}}
	answers := make([]answer, len(replicas))
	var problems []string
	var ofStore error

	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i, replica := range replicas {
		all.Go(func() { answers[i] = ask(asking, replica) })
	}
	all.Go(func() { problems, ofStore = x.askStore(asking) })
	var etcdGaps, storeGaps []record.RedundancyGap
	var storeVoters []record.Voter
	var passive *store.PassiveMemberError
	if e.StoreVoters != nil {
		all.Go(func() {
			state, voters, err := e.EtcdVoters(asking)
			x.Etcd, etcdGaps = &state, quorumGaps(record.PartEtcd, voters, err)
			x.agents.addServers(voters)
		})
		all.Go(func() {
			voters, err := e.StoreVoters(asking)
			errors.As(err, &passive)
			storeVoters, storeGaps = voters, quorumGaps(record.PartMongoDB, voters, err)
		})
	} else if e.Etcd != nil {
		all.Go(func() { x.Etcd = new(e.Etcd(asking)) })
	}
	all.Wait()
	x.agents.addServers(replicaVoters(replicas, answers))

	x.judgeStore(ctx, problems, ofStore)
	if x.Etcd != nil {
		x.judgeEtcd()
	}
	x.judgeReplicas(answers, leader)
	if e.StoreFCV != nil {
		x.judgeMongod(answers, storeVoters, passive)
	}
	x.judgeRestarts(answers)
	x.judgeHookSettings(answers)
	x.incomplete("notifications", x.judgeDeliveries(ctx, answers, ofStore == nil))
	if ofStore == nil {
		x.Fleet = &record.FleetState{Statuses: record.Counts{}, Agents: record.Counts{}, Datastores: record.Counts{}}
		x.incomplete("nodes", x.addClusters(ctx))
		x.incomplete("schedules", x.judgeSchedules(ctx))
	}
	if ofStore != nil || x.Findings.Has(record.FindingIncomplete) {
		x.agents.notChecked = "the store could not be read"
	}
	x.Redundancy = e.redundancy(replicas, answers, slices.Concat(etcdGaps, storeGaps, x.agents.gaps()))
	return x.Checkup
}

func (x *exam) incomplete(what string, err error) {
	if err != nil {
		x.Findings.Add(record.FindingIncomplete, record.Case{Name: what, Detail: err.Error()})
	}
}

func ask(ctx context.Context, replica Replica) (a answer) {
	asked := record.Now()
	a.ReplicaState, a.err = replica.Ask(ctx)
	if a.err != nil {
		a.ReplicaState = record.ReplicaState{Name: replica.Name, Version: replica.Version}
	} else if !a.TS.IsZero() {
		a.offset = record.ClockOffset(a.TS, asked, record.Now())
	}
	return a
}

// askStore returns the same problems that `replicore store check` prints.
func (x *exam) askStore(ctx context.Context) ([]string, error) {
	problems, err := x.with.Store.Check(ctx)
	if err != nil {
		return nil, err
	}
	term, err := x.with.Store.Term(ctx)
	x.Store.Schema, x.Store.Term = term.Schema, term.Term
	if err == nil && x.with.StoreFCV != nil {
		x.Store.FCV, err = x.with.StoreFCV(ctx)
	}
	if err != nil && len(problems) == 0 && !errors.Is(err, store.ErrUnavailable) {
		problems = []string{err.Error()}
	}
	return problems, err
}

func (x *exam) judgeStore(ctx context.Context, problems []string, err error) {
	if err != nil && len(problems) == 0 {
		x.Findings.Add(record.FindingStoreUnreachable, record.Case{Name: x.Store.Kind, Detail: err.Error()})
	}
	for _, problem := range problems {
		if !x.with.Rights.SeesAll(ctx) { // the problem may reveal the store's user and its privileges
			problem = "ask somebody who may read all clusters"
		}
		x.Findings.Add(record.FindingStoreProblem, record.Case{Name: x.Store.Kind, Detail: problem})
	}
}

// judgeMongod checks the MongoDB that replicore apply has set up, which nobody else watches: its members, and the installed programs.
func (x *exam) judgeMongod(answers []answer, members []record.Voter, passive *store.PassiveMemberError) {
	if passive != nil {
		x.Findings.Add(record.FindingMongodDown, record.Case{Name: passive.Address, Detail: "it has no vote yet",
			Advice: "Its replacement has not finished. Repeat replicore apply on that machine."})
	}
	// A majority has every acknowledged write. Without one, any member that is down may have the only copy of some.
	down := slices.DeleteFunc(slices.Clone(members), func(v record.Voter) bool { return v.Serves })
	for _, member := range down {
		c := record.Case{Name: member.Address}
		if len(down) > len(members)/2 || x.Findings.Has(record.FindingStoreUnreachable) {
			c.Detail = "it may have the only copy of the latest writes"
		}
		x.Findings.Add(record.FindingMongodDown, c)
	}
	fcv, ahead := x.Store.FCV, 0
	for _, a := range answers {
		switch installed := release.OfMongoDB(a.MongodVersion); {
		case a.MongodError != "":
			x.Findings.Add(record.FindingMongodUnfit, record.Case{Name: a.Name, Detail: a.MongodError})
		case installed.CannotOpen(fcv):
			x.Findings.Add(record.FindingMongodUnfit, record.Case{Name: a.Name, Detail: fmt.Sprintf("it has mongod %s, and the store's FCV is %s", a.MongodVersion, fcv)})
		case installed.At(fcv).Behind(installed):
			ahead++
		}
	}
	if ahead == len(answers) {
		x.Findings.Add(record.FindingStoreFCV, record.Case{Name: x.Store.Kind, Detail: fmt.Sprintf("it is %s, and mongod has version %s", fcv, answers[0].MongodVersion)})
	}
}

// judgeRestarts adds the members of MongoDB that restart more often than an upgrade needs. Such a member may serve at the moment.
func (x *exam) judgeRestarts(answers []answer) {
	const often = 3
	restarts := map[string]int{}
	for _, a := range answers {
		for address, count := range a.StoreRestarts {
			restarts[address] = max(restarts[address], count)
		}
	}
	for _, address := range slices.Sorted(maps.Keys(restarts)) {
		if restarts[address] >= often {
			x.Findings.Add(record.FindingMongodRestarts, record.Case{Name: address,
				Detail: fmt.Sprintf("it has restarted %d times in the last %.0f minutes", restarts[address], record.RestartsWindow.Minutes())})
		}
	}
}

// judgeDisk returns the finding about a disk, or "". etcd takes the space for its log in files of 64 MB, and MongoDB in files of 100 MB.
func judgeDisk(d record.Disk) (code record.FindingCode, detail string) {
	const full, nearlyFull = 128 << 20, 1 << 30
	detail = fmt.Sprintf("the disk of %s has %s free", d.Path, text.Bytes(d.FreeBytes))
	switch {
	case d.NoInodes:
		return record.FindingDiskFull, "the disk of " + d.Path + " has no free inode"
	case d.FreeBytes < min(full, d.Bytes/20):
		return record.FindingDiskFull, detail
	case d.FreeBytes < min(nearlyFull, d.Bytes/10):
		return record.FindingDiskSize, detail
	}
	return "", ""
}

func (x *exam) judgeEtcd() {
	const (
		defaultQuota = 2 << 30
		// manyRevisions is the number of revisions above which the checkup reports that etcd is never compacted. Normally the first
		// compaction happens earlier, unless thousands of nodes join at once.
		manyRevisions = 10_000
	)
	for _, m := range x.Etcd.Members {
		add := func(code record.FindingCode, detail string) {
			x.Findings.Add(code, record.Case{Name: m.Endpoint, Detail: detail})
		}
		switch quota := cmp.Or(m.Quota, defaultQuota); {
		case m.Error != "":
			add(record.FindingEtcdUnreachable, m.Error)
		case len(m.Alarms) > 0:
			add(record.FindingEtcdAlarm, strings.Join(m.Alarms, ", "))
		case quota < 0 || m.Bytes <= quota/5*4:
		case m.Quota == 0:
			add(record.FindingEtcdSize, "it has "+text.Bytes(m.Bytes)+", and does not tell its quota; the default is "+text.Bytes(quota))
		default:
			add(record.FindingEtcdSize, "it has "+text.Bytes(m.Bytes)+" of "+text.Bytes(quota))
		}
		if m.Certificate != nil {
			x.addCertificate(m.Certificate, record.Case{Name: "etcd at " + m.Endpoint}, record.FindingCertificateEnds, record.FindingCertificateEnded)
		}
	}
	if x.Etcd.Disagreement != "" {
		x.Findings.Add(record.FindingEtcdDisagrees, record.Case{Detail: x.Etcd.Disagreement})
	}
	if state := x.Etcd; state.Uncompacted > manyRevisions && !state.Embedded {
		x.Findings.Add(record.FindingEtcdNotCompacted, record.Case{Detail: fmt.Sprintf("it has all of its %d revisions", state.Uncompacted)})
	}
}

// judgeReplicas adds the findings about replicas. Call it after judgeStore and judgeEtcd, so that it can avoid repeating their
// findings.
func (x *exam) judgeReplicas(answers []answer, leader string) {
	if leader == "" {
		x.Findings.Add(record.FindingNoLeader, record.Case{})
	}
	mixed := slices.ContainsFunc(answers, func(a answer) bool { return a.Version != answers[0].Version })
	var authorities []record.Certificate
	for _, a := range answers {
		add := func(code record.FindingCode, detail string) {
			x.Findings.Add(code, record.Case{Name: a.Name, Detail: detail})
		}
		a.Leading, a.Hooks = a.Name == leader, nil
		x.Replicas = append(x.Replicas, a.ReplicaState)
		if a.err != nil {
			add(record.FindingReplicaUnreachable, a.err.Error())
		}
		if reasons := slices.DeleteFunc(slices.Clone(a.NotReady), x.isKnown); len(reasons) > 0 {
			add(record.FindingReplicaNotReady, strings.Join(reasons, "; "))
		}
		if mixed {
			add(record.FindingReplicaVersions, a.Version)
		}
		if a.offset.Abs() > record.ClockTolerance {
			add(record.FindingClock, text.ClockOffset(a.offset, x.Replica))
		}
		for _, disk := range a.Disks {
			if code, detail := judgeDisk(disk); code != "" && !(x.Store.Kind == "sqlite" && x.Findings.Has(record.FindingStoreProblem)) { // that store checks its own disk
				add(code, detail)
			}
		}
		if a.AuthorityError != "" {
			add(record.FindingAuthorityUnusable, a.AuthorityError)
		}
		for _, c := range a.Certificates {
			switch {
			case !c.Authority:
				x.addCertificate(&c, record.Case{Name: c.Name + " of " + a.Name}, record.FindingCertificateEnds, record.FindingCertificateEnded)
			case !slices.ContainsFunc(authorities, func(o record.Certificate) bool { return o.Name == c.Name && o.NotAfter.Equal(c.NotAfter) }):
				authorities = append(authorities, c)
				x.addCertificate(&c, record.Case{Name: c.Name}, record.FindingAuthorityEnds, record.FindingAuthorityEnded)
			}
		}
	}
	// Warn about a single replica only with MongoDB, because SQLite does not support more than one replica.
	if len(answers) == 1 && x.Store.Kind == "mongodb" && leader != "" {
		x.Findings.Add(record.FindingSingleReplica, record.Case{Name: x.Replica})
	}
}

// isKnown reports whether a replica's reason for not being ready is already covered by another finding.
func (x *exam) isKnown(reason string) bool {
	return x.Findings.Has(record.ReleasedNotReadyFinding(reason))
}

// addCertificate adds a finding if a certificate has expired or expires soon.
func (x *exam) addCertificate(c *record.Certificate, about record.Case, ends, ended record.FindingCode) {
	if code := c.Finding(x.TS, ends, ended); code != "" {
		about.Detail = map[record.FindingCode]string{ends: "expires at ", ended: "expired at "}[code] + text.Time(c.NotAfter)
		x.Findings.Add(code, about)
	}
}
