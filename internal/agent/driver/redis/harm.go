package redis

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/record"
)

// This file judges the harms of a restart. Predict and Review share its rules.

// role is the role with which a server returns from a restart.
type role string

const (
	asPrimary   role = "primary"
	asSuccessor role = "successor" // a replica that Sentinel or Cluster may promote
	asReplica   role = "replica"
)

func (r *redis) returningRole(own *server, primary bool) role {
	switch {
	case primary:
		return asPrimary
	case r.sentinel != nil || own.Info.is("cluster_enabled"):
		return asSuccessor
	}
	return asReplica
}

// leads reports whether a server with these settings is a primary, or may be promoted.
func (as role) leads(s driver.Settings) bool {
	return as == asPrimary || as == asSuccessor && s["replica-priority"].Text != "0" && s["cluster-replica-no-failover"].Text != "yes"
}

// limited reports whether a server with these settings is a replica that obeys its own maxmemory.
func (as role) limited(s driver.Settings) bool {
	return as != asPrimary && s["replica-ignore-maxmemory"].Text == "no"
}

// data describes what a server holds.
type data struct {
	Keys, Expiring int64
	Databases      int64 // the highest database in use, plus one
	Bytes          int64 // the used memory, without buffers that a restart empties
	AOF            bool
	SavesAtStop    bool
	Full           bool // true if the server has evicted keys, and is still at its maxmemory
	Primary        bool
	Replicas       int64 // how many replicas are connected

	// These fields describe the time since the start.
	Writes        int64 // counts only since the last save
	Removes       bool  // true if keys may have been deleted or evicted
	LoadedNothing bool  // true if the server is known to have loaded no key from an RDB file
}

var removingCommand = regexp.MustCompile(`^cmdstat_(.*(del|unlink|flush|pop|rem|trim|move|migrate|rename|expire|store)|config\|resetstat)`)

func dataOf(s *server) data {
	info := s.Info
	d := data{AOF: info.is("aof_enabled"), SavesAtStop: s.savesAtStop(), Bytes: info.number("used_memory"),
		Writes: info.number("rdb_changes_since_last_save"), Removes: info.number("evicted_keys") > 0}
	d.Primary, d.Replicas = s.isPrimary(), int64(len(s.replicas()))
	d.Full = info.number("evicted_keys") > 0 && info.number("used_memory") > info.number("maxmemory")/100*95
	d.LoadedNothing = !d.AOF && info["rdb_last_load_keys_loaded"] == "0" && info["rdb_last_load_keys_expired"] == "0"
	for _, buffer := range []string{"mem_clients_normal", "mem_clients_slaves", "mem_replication_backlog", "mem_aof_buffer"} {
		d.Bytes -= info.number(buffer)
	}
	for name, value := range info {
		if index, err := strconv.ParseInt(strings.TrimPrefix(name, "db"), 10, 64); err == nil {
			counts := parseFields(value, ",", "=")
			d.Keys, d.Expiring, d.Databases = d.Keys+counts.number("keys"), d.Expiring+counts.number("expires"), max(d.Databases, index+1)
		}
		d.Removes = d.Removes || removingCommand.MatchString(name)
	}
	return d
}

func (d data) size() string {
	if d.Bytes < 10<<20 {
		return fmt.Sprintf("%.1fmb", float64(d.Bytes)/(1<<20))
	}
	return fmt.Sprintf("%dmb", d.Bytes>>20)
}

// hiddenBy returns the setting that keeps a starting server from finding the data that it has saved, or "". A server that saves
// nothing has the caveat data_loss instead.
func (d data) hiddenBy(now, next driver.Settings) string {
	var decisive []string
	switch aof := next["appendonly"].Text; {
	case aof == "" || d.Keys == 0 || !d.AOF && !d.SavesAtStop:
	case aof == "yes" && !d.AOF, aof == "no" && !d.SavesAtStop:
		return "appendonly"
	case aof == "yes":
		decisive = []string{"dir", "appenddirname", "appendfilename"}
	default:
		decisive = []string{"dir", "dbfilename"}
	}
	for _, change := range driver.Diff(now, next) {
		if slices.Contains(decisive, change.Name) {
			return change.Name
		}
	}
	return ""
}

// evicts reports whether the policy in the settings allows the server to evict any of its keys.
func (d data) evicts(s driver.Settings) bool {
	policy := s["maxmemory-policy"].Text
	if strings.HasPrefix(policy, "volatile") {
		return d.Expiring > 0
	}
	return policy != "" && policy != "noeviction" && d.Keys > 0
}

// evictedBy returns the setting whose change makes the server evict keys, or "". A successor evicts as soon as it is promoted.
func (d data) evictedBy(now, next driver.Settings, as role) string {
	leads := as.leads(next)
	switch was, limit := number(now["maxmemory"].Text), number(next["maxmemory"].Text); {
	case limit == 0 || d.Bytes <= limit || !d.evicts(next) || !leads && !as.limited(next):
		return ""
	case was == 0 || limit < was:
		return "maxmemory"
	case !d.evicts(now):
		return "maxmemory-policy"
	case !leads && now["replica-ignore-maxmemory"].Text == "yes":
		return "replica-ignore-maxmemory"
	}
	return ""
}

// exhaustedBy returns the setting whose change leaves the server above its maxmemory with no key to evict, or "". A restart does not
// harm a server that is in that state already.
func (d data) exhaustedBy(now, next driver.Settings, as role) string {
	limit := func(s driver.Settings) int64 { return number(s["maxmemory"].Text) }
	keepsAll := func(s driver.Settings) bool { return limit(s) > 0 && s["maxmemory-policy"].Text != "" && !d.evicts(s) }
	exhausted := func(s driver.Settings) bool { return keepsAll(s) && d.Bytes > limit(s) }
	switch {
	case !as.leads(next) && !as.limited(next), as == asPrimary && !d.AOF && !d.SavesAtStop: // a primary that saves nothing returns empty
		return ""
	case exhausted(now) && exhausted(next) && as.limited(next) && !as.limited(now):
		return "replica-ignore-maxmemory"
	case exhausted(now):
		return ""
	case exhausted(next) && limit(next) != limit(now):
		return "maxmemory"
	case exhausted(next), d.Full && d.evicts(now) && keepsAll(next) && limit(next) <= limit(now):
		return "maxmemory-policy"
	}
	return ""
}

// rejection is a setting with which a server rejects writes.
type rejection struct {
	kind    record.HarmKind
	setting string
	what    string // continues "It starts with"
}

// rejections returns the changes that make the server reject writes.
func (d data) rejections(now, next driver.Settings, as role) (found []rejection) {
	if name := d.exhaustedBy(now, next, as); name != "" {
		what := fmt.Sprintf("maxmemory %s and the policy %s, which can evict none of its %s.", next["maxmemory"].Text, next["maxmemory-policy"].Text, d.size())
		if as.limited(next) {
			found = append(found, rejection{record.HarmLosesData, name, what + " With replica-ignore-maxmemory no, it then drops the writes of its primary."})
		} else {
			found = append(found, rejection{record.HarmStopsWrites, name, what + " As a primary, it then refuses writes (OOM)."})
		}
	}
	const needed = "min-replicas-to-write"
	lacksReplicas := func(s driver.Settings) bool {
		return number(s[needed].Text) > d.Replicas && number(s["min-replicas-max-lag"].Text) > 0
	}
	if d.Primary && as.leads(next) && lacksReplicas(next) && !lacksReplicas(now) { // only a primary knows the number of replicas
		found = append(found, rejection{record.HarmStopsWrites, needed,
			fmt.Sprintf("%s %s, but its number of replicas is %d. As a primary, it then refuses writes (NOREPLICAS).", needed, next[needed].Text, d.Replicas)})
	}
	return found
}

// lasting returns how many keys a restart must bring back, or 0 if their absence would prove nothing.
func (d data) lasting() int64 {
	const few = 100 // clients may delete this many keys between the snapshot and the stop, for example by draining queues
	lasting := d.Keys - d.Expiring
	if !d.AOF && !d.SavesAtStop || d.Removes && lasting < few {
		return 0
	}
	return lasting
}

// lostMost reports whether a restarted primary has at most half of the keys of d, and clients have not deleted the others since.
func (d data) lostMost(after data) bool {
	return d.lasting() > 0 && after.Keys <= d.lasting()/2 && (!after.Removes || after.Keys+after.Writes <= d.lasting()/2)
}

// cameBackEmpty reports whether a restarted primary has loaded none of the data d. Clients may have written to it since.
func (d data) cameBackEmpty(after data) bool {
	return d.lasting() > 0 && after.LoadedNothing || after.Keys <= after.Writes && d.lostMost(after)
}

func (p *prediction) harm(kind record.HarmKind, setting, cause, advice string) {
	p.report.Harms = append(p.report.Harms, record.Harm{Kind: kind, Setting: setting, Cause: cause, Advice: advice})
}

// keep returns the advice to keep the current value of a setting.
func (p *prediction) keep(name string) string {
	if comment, found := p.files.Swallowed(name); found {
		return fmt.Sprintf("Add a line end to %s. Without it, the last comment of that file hides %s in the next included file.", comment.File, name)
	}
	if now := p.now[name]; now.Public {
		return fmt.Sprintf(`Write "%s %s" in %s.`, name, now.Text, p.place(name))
	}
	return fmt.Sprintf("Write the value of CONFIG GET %s into %s.", name, p.place(name))
}

func (p *prediction) judgeData(d data, as role) {
	now, next := settingsOf(p.now), settingsOf(p.next)
	switch name := d.hiddenBy(now, next); {
	case name == "" || as != asPrimary: // a replica copies its primary's data
	case name != "appendonly":
		p.harm(record.HarmLosesData, name, "It would start with another "+name+", and would not find its data there.", p.keep(name))
	case d.AOF:
		p.harm(record.HarmLosesData, name, "Its data is only in the append-only file, and it would start with appendonly no.", p.keep(name))
	default:
		p.harm(record.HarmLosesData, name, "It would start from an empty or old append-only file, because "+p.place(name)+" has appendonly yes.",
			"First run CONFIG SET appendonly yes, and wait until the server has written that file.")
	}
	if name := d.evictedBy(now, next, as); name != "" {
		p.harm(record.HarmLosesData, name, fmt.Sprintf("It holds %s, and would start with %s.", d.size(), eviction(next, as)),
			p.keep(name)+" If keys may be evicted, apply the file's value with CONFIG SET instead.")
	}
	for _, r := range d.rejections(now, next, as) {
		p.harm(r.kind, r.setting, "It would start with "+r.what, p.keep(r.setting))
	}
	for _, name := range []string{"databases", "cluster-databases"} {
		if p.differs(name) && number(next[name].Text) < d.Databases && (name == "databases" || p.own.Info.is("cluster_enabled")) {
			p.harm(record.HarmFileError, name, fmt.Sprintf("It has keys in database %d, and could not load them with %s %s.", d.Databases-1, name, next[name].Text), p.keep(name))
		}
	}
}

// agreements lists the settings that must agree with this server's data or members. judgeData and judgeIdentity have the other ones.
func (p *prediction) agreements(watched bool) (all []driver.Agreement) {
	if p.own.Info.is("cluster_enabled") {
		return []driver.Agreement{{Kind: record.HarmAgainstMembers, Settings: []string{"tls-cluster"}, Effect: "it could not talk to the other members",
			Way: "stop all members, and then start them with the new value"}}
	}
	if dataOf(p.own).Keys > 0 {
		all = append(all, driver.Agreement{Kind: record.HarmAgainstData, Settings: []string{"cluster-enabled"},
			Effect: "it would be a Cluster that lacks most slots, and would refuse its clients", Way: "set up a new Cluster, and copy the keys into it"})
	}
	for port, other := range map[string]string{"port": "tls-port", "tls-port": "port"} { // with two ports, the members may use the other one
		if (watched || len(p.own.replicas()) > 0) && number(p.now[port].Text) != 0 && number(p.now[other].Text) == 0 {
			all = append(all, driver.Agreement{Kind: record.HarmAgainstMembers, Settings: []string{port}, Effect: "its replicas, Sentinels and agent would not find it",
				Way: "to move the server, hold it, and give the others its new port"})
		}
	}
	return all
}

func eviction(s driver.Settings, as role) string {
	text := "maxmemory " + s["maxmemory"].Text + " and the policy " + s["maxmemory-policy"].Text
	if as != asPrimary && !as.limited(s) {
		text += ", which evicts keys as soon as the server is promoted"
	}
	return text
}

// judgeIdentity checks that a member of a Redis Cluster would still know its cluster.
func (p *prediction) judgeIdentity() {
	for _, name := range []string{"cluster-enabled", "cluster-config-file", "dir"} {
		if p.own.Info.is("cluster_enabled") && p.differs(name) && (name == "cluster-enabled" || p.launch.View.Missing(p.next.Path("cluster-config-file"))) {
			p.harm(record.HarmCannotFollow, name, "It would start with another value of "+name+", and would no longer know its cluster.", p.keep(name))
			return
		}
	}
}

// judgeOwnPassword checks that requirepass would take effect, and would let the agent in. If masterauth has the same value, the members use
// that password to follow each other.
func (p *prediction) judgeOwnPassword(as role, agent driver.Login) {
	password := p.next["requirepass"].Text
	rule, rejects := p.files.RejectsPassword(password)
	followed := as == asSuccessor || len(p.own.replicaAddresses()) > 0
	switch {
	case password == "":
	case p.differs("requirepass") && rule == conf.Place{} && p.next["aclfile"].Text == "" && cmp.Or(agent.User, "default") == "default" && agent.Password != password:
		p.harm(record.HarmStopsWrites, "requirepass", "It would start with another requirepass, and would reject the agent and all clients that have the present one.",
			p.keep("requirepass")+" A password changes in three steps, which docs/tasks/rotate.md describes.")
	case !rejects:
		if p.differs("requirepass") {
			p.addNotChecked("requirepass would change, and the agent cannot tell whether all clients and members have the new password; " +
				"a password changes in three steps, which docs/tasks/rotate.md describes")
		}
	case followed && password == p.next["masterauth"].Text && p.next["masteruser"].Text == "":
		p.harm(record.HarmCannotFollow, "requirepass", "It would reject the password in masterauth, because "+rule.String()+
			" defines the user default, and so overrides requirepass.", "Remove that line, or add the password to it. See docs/tasks/rotate.md.")
	case p.differs("requirepass"):
		p.addNotChecked("%s defines the user default, so the new requirepass has no effect", rule)
	}
}

// judgeSource checks a new value of replicaof. Both arguments come from endpoints(), and are nil if they are unknown.
func (p *prediction) judgeSource(source, members []string) {
	address := p.next["replicaof"].Text
	if isForeign(source, members) {
		p.harm(record.HarmForeignSource, "replicaof", "It would start as a replica of "+address+", which it does not know as a member of its cluster.",
			"Correct or remove replicaof in "+p.place("replicaof")+".")
	} else if source == nil || members == nil {
		p.addNotChecked("the agent cannot tell whether replicaof %s names a member of the cluster", address)
		p.undecided = append(p.undecided, record.HarmForeignSource)
	}
}

func isForeign(source, members []string) bool {
	return source != nil && members != nil && !slices.ContainsFunc(source, func(endpoint string) bool { return slices.Contains(members, endpoint) })
}

// judgeLogin checks that the server could log in as a replica. The argument has the results for all servers that it may have to follow.
func (p *prediction) judgeLogin(results []login) {
	primary := "its primary"
	if p.own.isPrimary() {
		primary = "its successor"
	}
	all := func(result login) bool { return slices.Equal(slices.Compact(slices.Clone(results)), []login{result}) }
	switch {
	case all(loginRejected) && p.own.isPrimary() && p.differs("requirepass") && p.next["requirepass"].Text == p.next["masterauth"].Text:
		p.addNotChecked("the replicas do not accept the new masterauth yet, so they must restart with the new requirepass first")
	case all(loginRejected) && p.next["masterauth"].Text == "":
		p.harm(record.HarmCannotFollow, "masterauth", "It would start without masterauth, but "+primary+" requires a password.",
			"Write masterauth into "+p.place("masterauth")+", and also set it with CONFIG SET.")
	case all(loginRejected):
		p.harm(record.HarmCannotFollow, "masterauth", "It would start with a masterauth or masteruser that "+primary+" rejects.",
			"Correct the login in "+p.place("masterauth")+", or undo a change of the password on "+primary+". "+
				"A password changes in three steps, which docs/tasks/rotate.md describes.")
	case all(loginWrongTLS):
		p.harm(record.HarmCannotFollow, "tls-replication", "It would start with tls-replication "+p.next["tls-replication"].Text+", which does not match the port of "+primary+".",
			"Correct tls-replication in "+p.place("tls-replication")+".")
	case slices.Contains(results, loginRejected) || slices.Contains(results, loginWrongTLS):
		p.addNotChecked("it could not follow some of its replicas; check masterauth and tls-replication")
	case all(loginUnknown):
		p.addNotChecked("the agent could not try the server's login at %s", primary)
		if !p.next["tls-auth-clients-user"].Set {
			p.undecided = append(p.undecided, record.HarmCannotFollow)
		}
	}
}
