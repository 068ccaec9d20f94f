package record

import (
	"regexp"
	"slices"
	"time"
)

// Checkup is a replica's diagnostic report on its installation. It contains no secrets, and omits clusters that the caller may not read.
type Checkup struct {
	TS       time.Time      `json:"ts"`
	Replica  string         `json:"replica,omitempty"` // the replica that produced the report
	Replicas []ReplicaState `json:"replicas,omitempty"`
	Store    *StoreState    `json:"store,omitempty"`
	Etcd     *EtcdState     `json:"etcd,omitempty"`
	Fleet    *FleetState    `json:"fleet,omitempty"` // nil if the store does not answer
	Findings Findings       `json:"findings"`
	// Conditions has the 50 worst clusters with findings. Findings lists the same problems by code.
	Conditions []Condition `json:"conditions,omitempty"`
	// Incomplete has up to 10 clusters without findings about which something is excused or unknown, those with excuses first.
	Incomplete []Condition `json:"incomplete,omitempty"`
	Redundancy *Redundancy `json:"redundancy,omitempty"`
}

// ReplicaState is what a replica says about itself.
type ReplicaState struct {
	Name         string        `json:"name"`
	Version      string        `json:"version,omitempty"`
	Platform     string        `json:"platform,omitempty"` // such as linux/amd64
	Leading      bool          `json:"leading,omitempty"`
	TS           time.Time     `json:"ts,omitzero"`            // the current time on the replica's clock
	NotReady     []string      `json:"not_ready,omitempty"`    // why it is not ready
	Certificates []Certificate `json:"certificates,omitempty"` // the certificates that the replica uses or trusts
	// AuthorityError says why the replica cannot read its certificate authority.
	AuthorityError string `json:"authority_error,omitempty"`
	// MongodVersion is the version of the installed program, and MongodError says why it does not run. They are set only for the MongoDB
	// of replicore apply.
	MongodVersion string `json:"mongod_version,omitempty"`
	MongodError   string `json:"mongod_error,omitempty"`
	// StoreRestarts says, by address, how often the replica has seen a member of MongoDB restart within RestartsWindow.
	StoreRestarts map[string]int `json:"store_restarts,omitempty"`
	Disks         []Disk         `json:"disks,omitempty"`
	// Hooks is nil if it is unknown. Only other replicas get it.
	Hooks []HookState `json:"hooks,omitzero"`
}

// RestartsWindow is the time over which ReplicaState.StoreRestarts counts.
const RestartsWindow = 15 * time.Minute

// Disk is a file system on which a control machine keeps data.
type Disk struct {
	Path      string `json:"path"` // a directory of the control plane on it
	Bytes     int64  `json:"bytes"`
	FreeBytes int64  `json:"free_bytes"` // for users other than root
	NoInodes  bool   `json:"no_inodes,omitempty"`
}

// Certificate says when a certificate is valid.
type Certificate struct {
	Name      string    `json:"name,omitempty"` // display name
	Authority bool      `json:"authority,omitempty"`
	NotBefore time.Time `json:"not_before"`
	NotAfter  time.Time `json:"not_after"`
	// Renewed is true for the certificate of a datastore if the server's files have a newer one, which it loads when it restarts.
	Renewed bool `json:"renewed,omitempty"`
}

// Expired reports whether the certificate has expired. The receiver may be nil.
func (c *Certificate) Expired(now time.Time) bool { return c != nil && now.After(c.NotAfter) }

// Finding returns the first code if the certificate expires soon, the second if it has expired, and otherwise "". The receiver may be nil.
func (c *Certificate) Finding(now time.Time, ends, ended FindingCode) FindingCode {
	switch {
	case c.Expired(now):
		return ended
	case c.ExpiresSoon(now):
		return ends
	}
	return ""
}

// ExpiresSoon reports whether the certificate needs a warning, or has expired. The receiver may be nil. The warning starts in the last
// quarter of the lifetime, because renewal is due when a third is left. However, there is no warning until the last 30 days. For a
// certificate authority, which takes longer to replace, that limit is 180 days.
func (c *Certificate) ExpiresSoon(now time.Time) bool {
	if c == nil {
		return false
	}
	soon := 30 * 24 * time.Hour
	if c.Authority {
		soon *= 6
	}
	return c.Expired(now) || c.NotAfter.Sub(now) < min(soon, c.NotAfter.Sub(c.NotBefore)/4)
}

// StoreState describes the primary store.
type StoreState struct {
	Kind   string `json:"kind"` // sqlite or mongodb
	Schema int    `json:"schema,omitempty"`
	Term   int64  `json:"term,omitempty"`
	FCV    string `json:"fcv,omitempty"` // the feature compatibility version of the MongoDB of replicore apply
}

// EtcdState describes the etcd of an installation.
type EtcdState struct {
	Embedded bool         `json:"embedded"`
	Members  []EtcdMember `json:"members,omitempty"`
	// Uncompacted is the number of etcd revisions. It is set only if etcd has never been compacted.
	Uncompacted int64 `json:"uncompacted,omitempty"`
	// Disagreement names two members that have different data, if there are such.
	Disagreement string `json:"disagreement,omitempty"`
}

// EtcdMember is the status reported by one etcd endpoint.
type EtcdMember struct {
	Endpoint    string       `json:"endpoint"`
	Error       string       `json:"error,omitempty"` // why it does not answer
	Version     string       `json:"version,omitempty"`
	Bytes       int64        `json:"bytes,omitempty"`
	Quota       int64        `json:"quota,omitempty"` // in bytes; 0 before etcd 3.6, and negative if there is none
	Alarms      []string     `json:"alarms,omitempty"`
	Certificate *Certificate `json:"certificate,omitempty"`
}

// FleetState counts the clusters, nodes and schedules that the caller may read.
type FleetState struct {
	Clusters  int `json:"clusters"`
	Nodes     int `json:"nodes"`
	Schedules int `json:"schedules"`
	// WithoutFindings counts the clusters that have no finding. The next fields count those of them whose Condition excuses a
	// node or writes, has unchecked nodes, or has unknown writes.
	WithoutFindings int `json:"without_findings,omitempty"`
	Excused         int `json:"excused,omitempty"`
	Unchecked       int `json:"unchecked,omitempty"`
	WritesUnknown   int `json:"writes_unknown,omitempty"`
	// Statuses, Agents and Datastores count nodes by status, by the agent's version, and by driver and version.
	Statuses   Counts `json:"statuses,omitempty"`
	Agents     Counts `json:"agents,omitempty"`
	Datastores Counts `json:"datastores,omitempty"`
}

// Counts counts things by name.
type Counts map[string]int

// Add increments the count for name. Agents choose the names, so their number is capped: after 50, new names count as "other".
func (c Counts) Add(name string) {
	name = CleanText(name, 100)
	if c[name] == 0 && len(c) >= 50 {
		name = "other"
	}
	c[name]++
}

// Severity says how serious a finding is. A note is only informational.
type Severity string

// The severities, the worst first.
const (
	SeverityError   Severity = "error"
	SeverityWarning Severity = "warning"
	SeverityNote    Severity = "note"
)

// Severities lists the severities, the worst first.
var Severities = []Severity{SeverityError, SeverityWarning, SeverityNote}

// Compare sorts the worse severity first.
func (s Severity) Compare(other Severity) int {
	return slices.Index(Severities, s) - slices.Index(Severities, other)
}

// FindingCode identifies a kind of finding. Package text defines the messages for each code.
type FindingCode string

// The findings of a replica.
const (
	FindingNoLeader           FindingCode = "no_leader"
	FindingReplicaUnreachable FindingCode = "replica_unreachable"
	FindingReplicaNotReady    FindingCode = "replica_not_ready"
	FindingReplicaVersions    FindingCode = "replica_versions"
	FindingSingleReplica      FindingCode = "single_replica"
	FindingClock              FindingCode = "clock_differs"
	FindingEtcdUnreachable    FindingCode = "etcd_unreachable"
	FindingEtcdAlarm          FindingCode = "etcd_alarm"
	FindingEtcdSize           FindingCode = "etcd_nearly_full"
	FindingEtcdNotCompacted   FindingCode = "etcd_not_compacted"
	FindingEtcdDisagrees      FindingCode = "etcd_members_disagree"
	FindingStoreFCV           FindingCode = "store_fcv_lags"
	FindingMongodDown         FindingCode = "store_member_down"
	FindingMongodRestarts     FindingCode = "store_member_restarts"
	FindingDiskFull           FindingCode = "disk_full"
	FindingDiskSize           FindingCode = "disk_nearly_full"
	FindingHookFails          FindingCode = "hook_fails"
	FindingHooksDiffer        FindingCode = "hooks_differ"
	FindingMongodUnfit        FindingCode = "mongod_cannot_open_store"
	FindingStoreUnreachable   FindingCode = "store_unreachable"
	FindingStoreProblem       FindingCode = "store_problem"
	FindingAuthorityUnusable  FindingCode = "authority_unusable"
	FindingAuthorityEnds      FindingCode = "authority_expires"
	FindingAuthorityEnded     FindingCode = "authority_expired"
	FindingCertificateEnds    FindingCode = "certificate_expires"
	FindingCertificateEnded   FindingCode = "certificate_expired"
	FindingNodeCertEnds       FindingCode = "node_certificate_expires"
	FindingNodeCertEnded      FindingCode = "node_certificate_expired"
	FindingAgentVersion       FindingCode = "agent_version"
	FindingAgentTooOld        FindingCode = "agent_too_old"
	FindingNodeUnreachable    FindingCode = "node_unreachable"
	FindingNodeUnhealthy      FindingCode = "node_unhealthy"
	FindingNodeWithoutHealth  FindingCode = "node_without_health"
	FindingNodeDisabled       FindingCode = "node_disabled"
	FindingHoldOverdue        FindingCode = "hold_overdue"
	FindingHoldRefused        FindingCode = "hold_refused"
	FindingNodeWarns          FindingCode = "node_warns"
	FindingUnfinishedPackages FindingCode = "unfinished_packages"
	FindingNodeTwice          FindingCode = "node_claimed_twice"
	FindingNodeForeign        FindingCode = "node_foreign"
	FindingShardSplit         FindingCode = "shard_split"
	FindingSeveralDatastores  FindingCode = "several_datastores"
	FindingMemberWithoutAgent FindingCode = "member_without_agent"
	FindingScheduleBroken     FindingCode = "schedule_cannot_start"
	FindingScheduleRejected   FindingCode = "schedule_rejected"
	FindingScheduleSuspended  FindingCode = "schedule_suspended"
	FindingIncomplete         FindingCode = "incomplete"
)

// The findings about a datastore's servers, its writes and its next restart.
const (
	FindingWritesDown         FindingCode = "writes_down"
	FindingServerDown         FindingCode = "server_down"
	FindingNoFailover         FindingCode = "no_failover"
	FindingLeftPaused         FindingCode = "failover_left_paused"
	FindingBadStart           FindingCode = "bad_start"
	FindingBadBoot            FindingCode = "bad_boot"
	FindingDatastoreCertEnds  FindingCode = "datastore_certificate_expires"
	FindingDatastoreCertEnded FindingCode = "datastore_certificate_expired"
	FindingRestartWaits       FindingCode = "restart_waits"
	FindingRestartRefused     FindingCode = "restart_refused"
	FindingRestartRisky       FindingCode = "restart_risky"
	FindingRestartCaveat      FindingCode = "restart_caveat"
	FindingRestartChanges     FindingCode = "restart_changes_settings"
	FindingReplicaTooOld      FindingCode = "replica_too_old"
	FindingMixedSeries        FindingCode = "mixed_series"
	FindingNotFinalized       FindingCode = "upgrade_not_finalized"
)

// The findings that only a client can make.
const (
	FindingServerUnreachable FindingCode = "server_unreachable"
	FindingLoginRefused      FindingCode = "login_refused"
)

// Finding groups all occurrences of one kind of problem.
type Finding struct {
	Code     FindingCode `json:"code"`
	Severity Severity    `json:"severity"`
	Message  string      `json:"message"`
	Advice   string      `json:"advice"` // what to do
	Count    int         `json:"count"`  // total number of cases
	Cases    []Case      `json:"cases"`  // the first ten
}

// Case is one occurrence of a finding.
type Case struct {
	Cluster string `json:"cluster,omitempty"`
	Name    string `json:"name,omitempty"` // of the node, replica, schedule or file
	Detail  string `json:"detail,omitempty"`
	Advice  string `json:"advice,omitempty"` // the agent's own advice for this case
}

// Findings is a list with at most one finding per code.
type Findings []Finding

var loginInURL = regexp.MustCompile(`://\S*@`)

// WithoutLogins hides the user and the password of each URL in a text.
func WithoutLogins(text string) string { return loginInURL.ReplaceAllString(text, "://***@") }

// Add adds a case to the finding with this code. It limits the number and length of cases, and redacts credentials in URLs.
func (f *Findings) Add(code FindingCode, c Case) {
	const maxDetail = 600
	if !f.Has(code) {
		*f = append(*f, Finding{Code: code})
	}
	finding := &(*f)[f.index(code)]
	finding.Count++
	if len(finding.Cases) < maxCases {
		c.Name, c.Detail = CleanText(WithoutLogins(c.Name), MaxName), CleanText(WithoutLogins(c.Detail), maxDetail)
		finding.Cases = append(finding.Cases, c)
	}
}

const maxCases = 10

// Full reports whether Add would only count a further case with this code.
func (f Findings) Full(code FindingCode) bool {
	return f.Has(code) && len(f[f.index(code)].Cases) >= maxCases
}

// Has reports whether there is a finding with this code.
func (f Findings) Has(code FindingCode) bool { return f.index(code) >= 0 }

func (f Findings) index(code FindingCode) int {
	return slices.IndexFunc(f, func(one Finding) bool { return one.Code == code })
}

// Problems counts the errors and warnings.
func (f Findings) Problems() (count int) {
	for i := range f {
		if f[i].Severity != SeverityNote {
			count++
		}
	}
	return count
}

// ClockTolerance is how far two clocks may be apart without a finding. Certificates and signed events tolerate a difference of five
// minutes.
const ClockTolerance = 30 * time.Second

// ClockOffset returns the minimum offset of a remote clock from the local clock. The result is negative if the remote clock is
// behind. The arguments are the time that the remote side reported, and the local times of the request and of the response.
func ClockOffset(theirs, asked, answered time.Time) time.Duration {
	return max(theirs.Sub(answered), 0) + min(theirs.Sub(asked), 0)
}
