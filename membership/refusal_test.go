package membership_test

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/replicante-io/playbooks/membership"
	"github.com/replicante-io/playbooks/tests/wait"
)

// onMachine returns node a as it runs on the named machine. All machines have a copy of the same journal.
func onMachine(name string) membership.Node {
	n := node("a")
	n.AgentURL, n.MachineID, n.Machine, n.BootID = "http://"+name, name+"-id", name, name+"-boot"
	return n
}

// clonedMachine starts an agent and its clone, each registering either directly or through a relay. The clone must get the node only
// after the original has left.
func clonedMachine(t *testing.T, k *nodeKeys) {
	type running struct {
		log  *lockedBuffer
		stop func()
	}
	ways := map[string]func(k *nodeKeys, n membership.Node) running{
		"itself": func(k *nodeKeys, n membership.Node) running {
			a := k.register(n, longLease)
			return running{a.log, a.stop}
		},
		"through a relay": func(k *nodeKeys, n membership.Node) running {
			r := k.registerFor(time.Minute, n)
			return running{r.log, func() { r.cancel(); <-r.done }}
		},
	}
	for first, registerFirst := range ways {
		for second, registerSecond := range ways {
			t.Run("the first "+first+", the second "+second, func(t *testing.T) {
				k := newNodeKeys(t, k.cluster, k.prefix+"/"+strings.ReplaceAll(first+second, " ", ""))
				original, clone := onMachine("original"), onMachine("clone")
				p := k.watch()
				one := registerFirst(k, original)
				k.registered(original)
				two := registerSecond(k, clone)
				p.until("the clone is reported as refused", func() bool {
					return len(p.refused) == 1 && cmp.Equal(clone, slices.Collect(maps.Values(p.refused))[0].Agent)
				})
				wait.Until(t, "the log of the clone names both machines", func() bool {
					log := two.log.String()
					return strings.Contains(log, "original-id at http://original") && strings.Contains(log, "clone-id at http://clone")
				})
				if n, _, _ := k.value("a"); n.MachineID != original.MachineID {
					t.Errorf("registered: %+v", n)
				}
				one.stop()
				again := registerFirst(k, original) // a restart does not give the node to the clone
				k.registered(original)
				again.stop()
				k.registered(clone)
				p.until("the clone is no longer refused", func() bool { return len(p.refused) == 0 })
				two.stop()
			})
		}
	}
}

// rebootedMachine restarts an agent after a power loss. The agent must take over its old key immediately, even if an older version
// wrote that key without a machine ID.
func rebootedMachine(t *testing.T, k *nodeKeys) {
	dead := k.register(onMachine("m"), longLease)
	k.registered(onMachine("m"))
	dead.link.Cut()
	rebooted := onMachine("m")
	rebooted.BootID = "another"
	k.register(rebooted, longLease)
	k.registered(rebooted)

	k.put("b", node("b"))
	upgraded := node("b")
	upgraded.MachineID = "m-id"
	k.register(upgraded, longLease)
	k.registered(upgraded)
	dead.link.Heal()
}

// refusedLeaves stops the clone while it is refused.
func refusedLeaves(t *testing.T, k *nodeKeys) {
	p := k.watch()
	k.register(onMachine("original"), longLease)
	k.registered(onMachine("original"))
	direct := k.register(onMachine("direct"), longLease)
	relayed := k.registerFor(time.Minute, onMachine("relayed"))
	p.until("both clones are refused", func() bool { return len(p.refused) == 2 })
	direct.stop()
	relayed.cancel()
	<-relayed.done
	p.until("no clone is refused", func() bool { return len(p.refused) == 0 })
}

// exactClone starts a clone that differs only in its boot ID, and so resembles the original after a reboot.
func exactClone(t *testing.T, k *nodeKeys) {
	p := k.watch()
	original := onMachine("m")
	one := k.register(original, longLease)
	k.registered(original)
	clone := original
	clone.AgentURL, clone.BootID = "http://clone", "another"
	two := k.register(clone, longLease)
	p.until("the clone is refused", func() bool { return len(p.refused) == 1 })
	k.registered(original)
	if log := one.log.String(); !strings.Contains(log, "a clone of this machine") || strings.Contains(log, "no longer registered") {
		t.Errorf("the log of the original: %s", log)
	}
	one.stop()
	k.registered(clone)
	two.stop()
}

// longRefused stops the original for longer than an agent needs to restart, as a reboot does.
func longRefused(t *testing.T, k *nodeKeys) {
	const refusedFor = 3 * time.Second // longer than the takeover delay that TestMain sets
	p := k.watch()
	original := k.register(onMachine("original"), longLease)
	k.registered(onMachine("original"))
	k.register(onMachine("clone"), longLease)
	p.until("the clone is refused", func() bool { return len(p.refused) == 1 })
	time.Sleep(refusedFor)
	stopped := time.Now()
	original.stop()
	k.registered(onMachine("clone"))
	if waited := time.Since(stopped); waited < refusedFor {
		t.Errorf("the clone took the node after %s", waited)
	}
}

// provenClone runs two clones beside their original for longer than the key of a dead machine lasts.
func provenClone(t *testing.T, k *nodeKeys) {
	const beside = 6 * time.Second // the time that TestMain sets
	p := k.watch()
	original := k.register(onMachine("original"), longLease)
	k.registered(onMachine("original"))
	direct, relayed := k.register(onMachine("direct"), longLease), k.registerFor(time.Minute, onMachine("relayed"))
	p.until("both clones are refused", func() bool { return len(p.refused) == 2 })
	time.Sleep(beside)
	original.stop()
	wait.Until(t, "both clones say how to choose them", func() bool {
		return strings.Contains(direct.log.String(), "restart this agent") && strings.Contains(relayed.log.String(), "restart this agent")
	})
	time.Sleep(beside + time.Second)
	if logs := direct.log.String() + relayed.log.String(); strings.Contains(logs, "node registered") {
		t.Fatalf("want no clone to take the node; got %s", logs)
	}
	direct.stop()
	k.register(onMachine("direct"), longLease)
	k.registered(onMachine("direct"))
}
