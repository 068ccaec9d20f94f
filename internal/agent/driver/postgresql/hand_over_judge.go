package postgresql

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// This file decides whether the new primary would be as good as the old one. It reads only profiles.

var notInSlotName = regexp.MustCompile(`[^a-z0-9_]`)

func slotName(node string) string {
	const longest = 55
	name := notInSlotName.ReplaceAllString(strings.ToLower(node), "_")
	return name[:min(len(name), longest)]
}

// slotOfPrimary returns the slot that the old primary will use. Its last one may have been copied from another member.
func slotOfPrimary(move handover.Move) string {
	taken := func(name string) bool {
		return name == "" || detailsOf(move.Successor).slot(name).Active ||
			slices.ContainsFunc(move.Replicas(), func(p handover.Profile) bool { return detailsOf(p).Slot == name })
	}
	name := detailsOf(move.Primary).Slot
	for i := 0; taken(name); i++ {
		name = strings.TrimSuffix(slotName(move.Primary.Node)+"_"+strconv.Itoa(i), "_0")
	}
	return name
}

// neededSlots returns the slots that the successor needs. The old primary always gets one, because it may be away for a reboot next.
func neededSlots(move handover.Move) []string {
	names := []string{slotOfPrimary(move)}
	for _, follower := range move.Followers {
		if name := detailsOf(follower).Slot; name != "" {
			names = append(names, name)
		}
	}
	return names
}

// nameOfPrimary returns the old primary's name as a standby. It prefers one that the successor waits for.
func nameOfPrimary(move handover.Move) string {
	own, listed := detailsOf(move.Primary), parseStandbyNames(detailsOf(move.Successor).Now["synchronous_standby_names"]).names
	names := slices.DeleteFunc([]string{own.Name, move.Primary.Node, slotName(move.Primary.Node), own.Now["cluster_name"]}, func(name string) bool {
		return name == "" || slices.ContainsFunc(move.Replicas(), func(p handover.Profile) bool { return detailsOf(p).Name == name })
	})
	if at := slices.IndexFunc(names, func(name string) bool { return isListed(listed, name) }); at >= 0 {
		return names[at]
	}
	return append(names, move.Primary.Node)[0]
}

func isListed(listed []string, name string) bool {
	return slices.ContainsFunc(listed, func(entry string) bool { return entry == "*" || strings.EqualFold(entry, name) })
}

// Judge counts a problem as passing if the restarts of the standbys end it, as they do in a run before its hand-over.
func (m *mover) Judge(move handover.Move) []handover.Problem {
	restarted := func(p handover.Profile) handover.Profile {
		d := detailsOf(p)
		d.Now = maps.Collect(maps.All(d.Now))
		maps.Copy(d.Now, d.Next)
		p.SetDetails(d)
		return p
	}
	move.Primary = restarted(move.Primary) // by its fence
	later := handover.Move{Primary: move.Primary, Successor: restarted(move.Successor)}
	for _, follower := range move.Followers {
		later.Followers = append(later.Followers, restarted(follower))
	}
	problems, lasting := judgeSuccessor(move), judgeSuccessor(later)
	for i := range problems {
		if !slices.ContainsFunc(lasting, func(p handover.Problem) bool { return p.Advice == problems[i].Advice }) {
			problems[i].Passing, problems[i].Advice = true, "restart the standbys first"
		}
	}
	return append(problems, m.judgeConsumers(move)...)
}

func (d details) number(name string) int {
	number, _ := strconv.Atoi(d.Now[name])
	return number
}

// weaker reports whether a setting has an earlier one of its values on the successor than on the primary.
func weaker(successor, primary details, name string, values ...string) bool {
	return slices.Index(values, successor.Now[name]) < slices.Index(values, primary.Now[name])
}

func judgeSuccessor(move handover.Move) (problems []handover.Problem) {
	node, primary, successor := move.Successor.Node, detailsOf(move.Primary), detailsOf(move.Successor)
	refuse := func(setting, cause string) {
		problems = append(problems, handover.Refusal("%s would %s, because it has another %s", node, cause, setting).
			Advise("give %s the %s of the present primary", node, setting))
	}
	for _, duty := range (pg.PrimarySettings{Values: primary.Now}).DroppedBy(pg.PrimarySettings{Values: successor.Now}, false) {
		refuse(duty.Setting, "not "+duty.Work)
	}
	for _, name := range []string{"fsync", "full_page_writes"} {
		if weaker(successor, primary, name, "off", "on") {
			refuse(name, "be less durable")
		}
	}
	if len(problems) == 0 && weaker(successor, primary, "synchronous_commit", commitLevels(primary)...) {
		refuse("synchronous_commit", "be less durable")
	}
	if weaker(successor, primary, "wal_level", "minimal", "replica", "logical") {
		refuse("wal_level", "write less into the WAL")
	}
	for _, member := range append(slices.Clone(move.Followers), move.Primary) {
		d := detailsOf(member)
		for _, name := range pg.LimitNames {
			if d.number(name) < successor.number(name) {
				problems = append(problems, handover.Refusal("%s could not replay the WAL of %s, whose %s is higher", member.Node, node, name).
					Advise("give %s and %s the same %s", member.Node, node, name))
			}
		}
		if (d.RequiresTLS || successor.RequiresTLS && member.Node == move.Primary.Node) && successor.Now["ssl"] != "on" {
			problems = append(problems, handover.Refusal("%s replicates only with TLS, which %s does not offer", member.Node, node).Advise("set ssl = on on %s", node))
		}
	}
	return slices.Concat(problems, judgeRoom(move), judgeSynchronous(move))
}

// commitLevels orders the values of synchronous_commit. Without synchronous standbys, all but off mean the same.
func commitLevels(primary details) []string {
	if primary.Now["synchronous_standby_names"] == "" {
		return []string{"off", primary.Now["synchronous_commit"], "local", "remote_write", "on", "remote_apply"}
	}
	return []string{"off", "local", "remote_write", "on", "remote_apply"}
}

// judgeRoom checks that the successor has enough senders and slots.
func judgeRoom(move handover.Move) (problems []handover.Problem) {
	node, successor := move.Successor.Node, detailsOf(move.Successor)
	slots := len(successor.Slots)
	for _, name := range neededSlots(move) {
		if existing := successor.slot(name); existing.Name == "" {
			slots++
		} else if existing.Active {
			problems = append(problems, handover.Refusal("another standby uses the slot %s on %s", name, node).Advise("give each standby a slot name of its own"))
		}
	}
	for _, need := range []struct {
		setting string
		least   int
	}{{"max_replication_slots", slots}, {"max_wal_senders", len(successor.Clients) + len(move.Followers) + 1}} {
		if successor.number(need.setting) < need.least {
			problems = append(problems, handover.Refusal("the %s of %s is too low for its standbys", need.setting, node).Advise("raise it to %d there", need.least))
		}
	}
	return problems
}

// judgeSynchronous checks that the successor would wait for as many standbys as the primary, and would get them.
func judgeSynchronous(move handover.Move) []handover.Problem {
	const setting = "synchronous_standby_names"
	node, successor := move.Successor.Node, detailsOf(move.Successor)
	was, next := parseStandbyNames(detailsOf(move.Primary).Now[setting]), parseStandbyNames(successor.Now[setting])
	names := []string{nameOfPrimary(move)}
	for _, follower := range move.Followers {
		if d := detailsOf(follower); !d.Delayed { // it connects only after its delay
			names = append(names, d.Name)
		}
	}
	for _, client := range successor.Clients {
		names = append(names, client.Name)
	}
	switch confirming := len(slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !isListed(next.names, name) })); {
	case next.needed > 0 && next.needed < was.needed:
		return []handover.Problem{handover.Refusal("%s would wait for %d standbys, and the primary waits for %d", node, next.needed, was.needed).
			Advise("make %s on %s as strict", setting, node)}
	case confirming < next.needed:
		return []handover.Problem{handover.Refusal("commits on %s would wait for ever, because its %s matches %d of its future standbys, and needs %d", node, setting, confirming, next.needed).
			Advise("list these names in that setting on %s: %s", node, strings.Join(names, ", "))}
	}
	return nil
}

// judgeConsumers refuses what streams from the primary, or has a slot there, and would not follow the successor.
func (m *mover) judgeConsumers(move handover.Move) (problems []handover.Problem) {
	primary := detailsOf(move.Primary)
	clients, slots := primary.Clients, primary.Slots
	for _, replica := range move.Replicas() {
		d := detailsOf(replica)
		if at := slices.IndexFunc(clients, func(c consumer) bool { return c.Slot == d.Slot && (d.Slot != "" || sameName(d.Name, c.Name)) }); at >= 0 {
			clients = slices.Delete(clients, at, at+1)
		}
		slots = slices.DeleteFunc(slots, func(s heldSlot) bool { return s.Name == d.Slot })
	}
	accepted := func(name string) bool { return m.file.Accepts("consumer:" + name) }
	for _, c := range clients {
		if !accepted(c.Name) && !accepted(c.Slot) {
			problems = append(problems, handover.Refusal("%s (%s) streams from the primary, and has no agent with primary: hand_over", c.Name, cmp.Or(c.Host, "local")).
				Advise("run repliagent hand-over set-up there, or add consumer:%s to datastore.hand_over.accept, which leaves it behind this server", cmp.Or(c.Slot, c.Name)))
		}
	}
	for _, s := range slots {
		if !s.Active && s.Keeps && !accepted(s.Name) {
			problems = append(problems, handover.Refusal("nobody uses the slot %s, and the next primary would not have it", s.Name).
				Advise("start its standby, drop the slot with pg_drop_replication_slot(), or add consumer:%s to datastore.hand_over.accept", s.Name))
		}
	}
	return problems
}
