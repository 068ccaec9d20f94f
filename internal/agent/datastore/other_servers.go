package datastore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/record"
)

// This file finds the other servers of the machine, and says which of them have joined. No run can hold one that has not.

// quorumServices names the programs without a driver of their own whose stop can cost a cluster its quorum.
var quorumServices = map[string]string{"consul": "Consul", "org.apache.zookeeper.server.quorum.QuorumPeerMain": "ZooKeeper"}

// otherServer is a server that is neither the node's own nor a part of the control plane.
type otherServer struct {
	pid     int
	name    string // its driver, or a value of quorumServices
	managed []int  // the processes that it runs as a manager
	node    *entries.Entry
}

// otherServers is cheaper than Find, because it reads no sockets.
func (s *machineCheck) otherServers(ctx context.Context, status *serverStatus) (others []otherServer) {
	programs := slices.Collect(maps.Keys(quorumServices))
	for _, kind := range kinds {
		programs = append(programs, kind.Programs...)
	}
	all, joined := machine.Running(programs...), s.joined(ctx)
	for _, p := range all {
		other := otherServer{pid: p.PID, name: cmp.Or(quorumServices[p.Program], kindOfServer(p).Name)}
		for _, under := range all {
			if manages(p, under) {
				other.managed = append(other.managed, under.PID)
			}
		}
		switch {
		case p.PID == status.PID, slices.Contains(other.managed, status.PID), isCompanion(p), machine.OfControlPlane(p.PID):
		case s.file.Unit != "" && machine.Service(p.PID) == s.file.Unit, s.file.Container != nil && sameContainer(p.PID, status.PID):
		case slices.ContainsFunc(all, func(manager machine.Server) bool { return manages(manager, p) }):
		case p.Program == "consul" && !machine.KeepsRaftLog(p.PID): // a client has no vote
		default:
			other.node = joined(p.PID)
			others = append(others, other)
		}
	}
	return others
}

func sameContainer(a, b int) bool {
	id := machine.ContainerOf(a).ID
	return id != "" && id == machine.ContainerOf(b).ID
}

func refOf(e *entries.Entry) supervisor.Ref {
	return supervisor.Ref{Unit: e.Unit, Engine: e.Engine, Container: e.Container}
}

// joined returns a function that finds the neighbour to which a process belongs, or nil.
func (s *machineCheck) joined(ctx context.Context) func(pid int) *entries.Entry {
	all, _ := s.neighbours() // unreadable reports the error
	return func(pid int) *entries.Entry {
		for i := range all {
			if all[i].Unit != "" && machine.Service(pid) == all[i].Unit {
				return &all[i]
			}
		}
		// The other tests are slow, and a process stays with its node.
		process := machine.Find(pid)
		known, _ := s.owners.Load(process)
		at := slices.IndexFunc(all, func(e entries.Entry) bool { return known == e.Key() })
		if at < 0 {
			at = slices.IndexFunc(all, func(e entries.Entry) bool { return s.runs(ctx, &e, pid) })
		}
		if at < 0 {
			return nil
		}
		for old := range s.owners.Range {
			if machine.Gone(old.(machine.Process).PID) {
				s.owners.Delete(old)
			}
		}
		s.owners.Store(process, all[at].Key())
		return &all[at]
	}
}

// runs reports whether a process is in a neighbour's container, or listens at one of its addresses.
func (s *machineCheck) runs(ctx context.Context, e *entries.Entry, pid int) bool {
	if e.Container != "" && machine.InContainer(pid) {
		if state, err := s.host.Open(refOf(e)).State(ctx); err == nil && sameContainer(pid, state.PID) {
			return true
		}
	}
	addresses := []string{e.Sentinel}
	if e.Unit+e.Container == "" {
		addresses = append(addresses, e.Address)
	}
	return slices.ContainsFunc(addresses, func(address string) bool {
		listener := 0
		if address != "" {
			listener, _ = machine.Listener(address) // after an error the PID is 0, which is no process
		}
		return listener == pid
	})
}

// unitOf returns the service whose main process has this PID, or "". A process in a container has none.
func (s *machineCheck) unitOf(ctx context.Context, pid int) string {
	if machine.InContainer(pid) {
		return ""
	}
	by, _ := s.host.Of(ctx, pid) // without systemd, there is no service
	if by == nil {
		return ""
	}
	return by.Ref().Unit
}

const joinAdvice = "to have runs hold it, run replictl node invite -c CLUSTER, and then on this machine the command that it prints"

// ofUnjoined returns what a patch or a reboot does to the servers that have not joined. Its texts contain no PIDs, like those of risks.
// The argument refused is true if ofInstances has named the other instances of the node's own server.
func (s *machineCheck) ofUnjoined(ctx context.Context, status *serverStatus, refused bool) (caveats []record.NodeReason) {
	if !s.file.Allows("patch", "reboot") {
		return nil
	}
	said := map[string]bool{s.file.Driver: refused}
	for _, o := range s.otherServers(ctx, status) {
		if o.node != nil || said[o.name] {
			continue
		}
		said[o.name] = true
		obstacle, actions := record.ObstacleRisk, []string{record.ActionPatch, record.ActionReboot}
		cause := fmt.Sprintf("the machine also runs %s, which has not joined: a reboot stops it unchecked, and a patch leaves its packages out", o.name)
		switch {
		case s.dependsOn(status, o.name):
			obstacle, actions = record.ObstacleSharedMachine, []string{record.ActionReboot}
			cause = fmt.Sprintf("the machine also runs a member of %s, which has not joined; if a reboot costs it its quorum, this cluster takes no writes", o.name)
		case machine.InContainer(o.pid):
			cause = fmt.Sprintf("the machine also runs %s in a container, which has not joined: a reboot or an update of the container runtime stops it unchecked", o.name)
		case s.unitOf(ctx, o.pid) == "": // see keptBeside
			cause = fmt.Sprintf("the machine also runs %s, which has not joined: a reboot stops it unchecked, and a patch may update its packages", o.name)
		}
		kind := o.name
		if CheckDriver(kind) != nil {
			kind = "service"
		}
		why := reason.New(record.ReasonSharedMachine, "%s", cause).On(o.name).Advise("%s, with --driver %s", joinAdvice, kind)
		caveats = append(caveats, driver.Obstacle(obstacle, why, actions...))
	}
	slices.SortFunc(caveats, func(a, b record.NodeReason) int { return strings.Compare(a.Cause, b.Cause) })
	return caveats
}

// dependsOn reports whether the node's own server needs the quorum of a service.
func (s *machineCheck) dependsOn(status *serverStatus, name string) bool {
	kind, _ := kindNamed(s.file.Driver) // New has checked the name
	if kind.DependsOn == nil {
		return false
	}
	pid := 0
	for _, p := range machine.Running(kind.Programs...) {
		if pid == 0 || machine.Service(p.PID) == machine.Service(status.PID) {
			pid = p.PID
		}
	}
	return kind.DependsOn(pid) == name
}

// ofControlPlane refuses a reboot after which a part of the control plane would stay down.
func (s *machineCheck) ofControlPlane(ctx context.Context) (caveats []record.NodeReason) {
	for _, unit := range machine.ControlPlaneUnits {
		if !s.file.Allows("reboot") || !machine.UnitRuns(unit) {
			continue
		}
		if f, _ := s.host.Open(supervisor.Ref{Unit: unit}).StaysDown(ctx); f != nil { // the check of the node's own unit reports an error
			why := reason.New(record.ReasonSharedMachine, "the machine runs a part of the control plane, and %s", f.Cause).Advise("%s", f.Advice)
			caveats = append(caveats, driver.Obstacle(record.ObstacleSharedMachine, why.On(unit), record.ActionReboot))
		}
	}
	return caveats
}

// unreadable refuses work on the machine while the node cannot name all its neighbours.
func (s *machineCheck) unreadable() []record.NodeReason {
	all, err := s.neighbours()
	if len(all) > record.MaxNeighbours {
		err = fmt.Errorf("the machine has %d nodes, and a run can hold at most %d", len(all)+1, record.MaxNeighbours+1)
	} else if err != nil {
		err = reason.Errorf("the agent cannot tell which nodes share its machine: %w", err).Advise("remove that file, and run repliagent pair")
	}
	if err == nil {
		return nil
	}
	return []record.NodeReason{driver.Obstacle(record.ObstacleSharedMachine, reason.From(record.ReasonSharedMachine, err), record.MachineActions...)}
}
