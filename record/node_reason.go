package record

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// NodeReason says why a node is unhealthy, must not stop, takes no writes, or is not checked. It travels as a value from the driver to
// the screen. Code reads its kind, key and members, and never its sentences.
type NodeReason struct {
	Kind ReasonKind `json:"kind"`
	Key  ReasonKey  `json:"key"`
	// Subject tells two causes with the same key apart. It is opaque: see SubjectOf.
	Subject string `json:"subject,omitempty"`
	// Members are the other members that the reason concerns, in the order in which Cause names them.
	Members []NamedMember `json:"members,omitempty"`
	// Lacks is how many more sound members would end the reason. If it is 0, the reason ends when all members with a State are sound.
	// If no member has a State, any members of the shard would do.
	Lacks int `json:"lacks,omitempty"`

	// Cause is a clause, such as "it is the only copy". For the kind ReasonNoWrites it has whole sentences.
	Cause string `json:"cause"`
	// Logged is the known cause that the server's log reports, if any.
	Logged string `json:"logged,omitempty"`
	// Advice is a clause, or has whole sentences. Advice that suggests a command says what the command can lose.
	Advice string `json:"advice,omitempty"`

	// The remaining fields belong to the kind ReasonMustNotStop. Obstacle says what the reason means for a run.
	Obstacle ObstacleKind `json:"obstacle,omitempty"`
	// Actions limits the reason to these action kinds. If it is empty, the reason applies to every stop.
	Actions []string `json:"actions,omitempty"`
	// Work and Since, which is on the node's clock, are set for ObstacleWork.
	Work  WorkKind  `json:"work,omitempty"`
	Since time.Time `json:"since,omitzero"`
	// Lasting marks the repetition of a reason that only a person can end. It makes a finding, and runs ignore it.
	Lasting bool `json:"lasting,omitempty"`
}

// ReasonKind says what a NodeReason explains. A reason with an unknown key acts as its kind does.
type ReasonKind string

// The kinds of reasons.
const (
	ReasonUnhealthy   ReasonKind = "unhealthy"     // Why the node is not HEALTHY, or what a healthy node warns of.
	ReasonMustNotStop ReasonKind = "must_not_stop" // Why a run waits before it stops the node, is refused, or warns.
	ReasonNoWrites    ReasonKind = "no_writes"     // Why the node's shard takes no writes.
	ReasonNotChecked  ReasonKind = "not_checked"   // Why the node's status or its next start is unknown.
)

// NamedMember is a member of the datastore that a reason names.
type NamedMember struct {
	// Name is the address or the ID by which the driver knows the member.
	Name string `json:"name"`
	// Node is set by the control plane, if the member has an agent. The cause then has Node in place of Name.
	Node string `json:"node,omitempty"`
	// State is set if the reason follows from the member's state, and is empty if the reason merely names the member.
	State MemberState `json:"state,omitempty"`
}

// MemberState is what a driver has seen of another member.
type MemberState string

// The states of a member.
const (
	MemberDown  MemberState = "down"  // it does not answer
	MemberUnfit MemberState = "unfit" // it lags, is unhealthy, or may be down
)

// SubjectOf returns the Subject for what a reason is about, such as the name of a setting or a server's own error.
func SubjectOf(about string) string {
	digest := fnv.New32a()
	digest.Write([]byte(about))
	return fmt.Sprintf("%08x", digest.Sum32())
}

// CauseID is equal for reasons with the same cause, whatever their kind, their node and their wording are.
func (r NodeReason) CauseID() string {
	id := string(r.Key)
	if r.Subject != "" {
		id += "/" + r.Subject
	}
	if r.Logged != "" {
		id += "/" + SubjectOf(r.Logged)
	}
	return id
}

// Parts returns the cause, which begins with what the log reports, and the advice.
func (r NodeReason) Parts() Reason {
	if r.Logged == "" {
		return Reason{r.Cause, r.Advice}
	}
	return Reason{joinClauses(LogReports+r.Logged, r.Cause), r.Advice}
}

// String returns the whole message.
func (r NodeReason) String() string { return r.Parts().String() }

// Concerns reports whether the reason applies to an action that takes the node out of service.
func (r NodeReason) Concerns(action string) bool {
	return len(r.Actions) == 0 || slices.Contains(r.Actions, action)
}

// JoinReasons returns one reason with all causes and members, and each advice once. Its other fields are those of the first reason, but
// it has a Subject of its own if the causes differ. Advice that would exceed MaxAdvice follows its cause instead.
func JoinReasons(all ...NodeReason) (joined NodeReason) {
	if len(all) == 0 {
		return joined
	}
	joined = all[0]
	ids, given := []string{joined.CauseID()}, []string{joined.Advice}
	for _, r := range all[1:] {
		joined.Cause, joined.Logged = joinClauses(joined.Cause, r.Cause), cmp.Or(joined.Logged, r.Logged)
		joined.Members, joined.Lacks = slices.Concat(joined.Members, r.Members), max(joined.Lacks, r.Lacks)
		switch advice := joinClauses(joined.Advice, r.Advice); {
		case slices.Contains(given, r.Advice):
		case len(advice) <= MaxAdvice:
			joined.Advice, given = advice, append(given, r.Advice)
		default:
			joined.Cause = joinClauses(joined.Cause, r.Advice)
		}
		if id := r.CauseID(); !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	if len(ids) > 1 {
		joined.Subject = SubjectOf(strings.Join(ids, " "))
	}
	return joined
}

func joinClauses(first, second string) string {
	if first == "" || second == "" {
		return first + second
	}
	return first + "; " + second
}

// NameMembers sets the node of each member, and puts it into the cause. The function node returns "" for a name that it does not know.
func (r *NodeReason) NameMembers(node func(name string) string) {
	r.Members = slices.Clone(r.Members)
	done, rest := "", r.Cause
	for i := range r.Members {
		m := &r.Members[i]
		m.Node = node(m.Name)
		if at := wordIndex(rest, m.Name); at >= 0 && m.Node != "" && distinctAlias.MatchString(m.Name) {
			done, rest = done+rest[:at]+m.Node, rest[at+len(m.Name):]
		}
	}
	r.Cause = done + rest
}

// wordIndex returns where a word stands in a text without being part of a longer name or address, or -1.
func wordIndex(text, word string) int {
	const before, after = ` ("`, ` "(),;`
	for from := 0; word != ""; {
		at := strings.Index(text[from:], word)
		if at < 0 {
			break
		}
		at += from
		rest := strings.TrimLeft(text[at+len(word):], ".:")
		if (at == 0 || strings.Contains(before, text[at-1:at])) && (rest == "" || strings.Contains(after, rest[:1])) {
			return at
		}
		from = at + 1
	}
	return -1
}

// The bounds of a node's reasons.
const (
	maxNodeReasons  = 48
	maxNamedMembers = 16
)

// StorableReasons returns a copy of an agent's reasons that is truncated to the store's limits. It returns nil if there are too many, or
// if one has an unknown kind. The sentences then count, so that no reason to wait gets lost.
func StorableReasons(all []NodeReason) []NodeReason {
	if len(all) > maxNodeReasons || slices.ContainsFunc(all, func(r NodeReason) bool { return r.field() == noField }) {
		return nil
	}
	return storableList(all, maxNodeReasons, NodeReason.Storable)
}

// Storable returns a copy that is truncated to the store's limits, and has no logins in its URLs.
func (r NodeReason) Storable() NodeReason {
	const maxKey = 64
	most := MaxName
	if r.field() == statusField {
		most = MaxReason - MaxName // leaves room for the agent's own warnings
	}
	parts := Reason{r.Cause, r.Advice}.Within(most)
	r.Cause, r.Advice, r.Logged = parts.Cause, parts.Advice, storableID(r.Logged)
	r.Key, r.Subject = ReasonKey(CleanText(string(r.Key), maxKey)), CleanText(r.Subject, maxKey)
	r.Obstacle, r.Work, r.Since = ObstacleKind(storableID(string(r.Obstacle))), WorkKind(storableID(string(r.Work))), Time(r.Since)
	r.Actions, r.Lacks = storableList(r.Actions, maxCaveats, storableID), min(max(r.Lacks, 0), maxMemberCount)
	r.Members = storableList(r.Members, maxNamedMembers, func(m NamedMember) NamedMember {
		return NamedMember{storableID(m.Name), storableID(m.Node), MemberState(CleanText(string(m.State), maxKey))}
	})
	return r
}

// SubjectStranger marks the ReasonNotMember of a server that has left its cluster for one of its own.
const SubjectStranger = "stranger"

// EndsByAcceptance reports whether the agent keeps the reason until the node is repaired, or a person accepts the node as it is.
func (r NodeReason) EndsByAcceptance() bool {
	return r.Key == ReasonMissedWrites || r.Key == ReasonNotMember && r.Subject == SubjectOf(SubjectStranger)
}
