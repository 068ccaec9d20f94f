package faults

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/failpoint"
)

// kind describes a type of fault, with its minimum and maximum duration.
type kind struct {
	action    Action
	target    string
	peerPoint string // the value for Fault.Peer or Fault.Point
	min, max  time.Duration
}

// track is a sequence of faults in one part of the installation. The installation can keep working during these faults, unless a
// fault targets a quorum.
type track struct {
	name     string
	kinds    []kind
	min, max time.Duration // the bounds of the interval between two faults
}

// points are all failpoints of a leader.
var points = []string{
	failpoint.Elected, failpoint.Claimed, failpoint.Decided, failpoint.Committed, failpoint.Sending, failpoint.Sent, failpoint.Answered,
	failpoint.Creating, failpoint.Created, failpoint.Stamping,
}

// rarePoints are the failpoints that are reached too rarely to wait for a second hit.
var rarePoints = []string{failpoint.Elected, failpoint.Claimed, failpoint.Creating, failpoint.Created}

func tracks(ttl time.Duration) []track {
	const s, ms = time.Second, time.Millisecond
	replicas := []kind{
		{Kill, Leader, "", 0, 2 * s}, {Kill, Leader, "", 0, 2 * s}, {Terminate, Leader, "", 0, 2 * s},
		{Freeze, Leader, "", 300 * ms, ttl / 2}, {Freeze, Leader, "", ttl + s, 2*ttl + s},
		{Kill, Follower, "", 0, 3 * s}, {Freeze, Follower, "", s, 2 * ttl},
		{Disconnect, Leader, failpoint.Etcd, s, 2 * ttl}, {Disconnect, Leader, failpoint.Store, s, 6 * s}, {Disconnect, Leader, failpoint.Agents, s, 6 * s},
		{Disconnect, Follower, failpoint.Replica, s, 4 * s}, {Disconnect, Follower, failpoint.Store, s, 6 * s},
	}
	for _, point := range points {
		// For StopAtPoint, the duration counts from the moment when another replica becomes the leader.
		replicas = append(replicas, kind{KillAtPoint, Leader, point, 0, s}, kind{StopAtPoint, Leader, point, 0, 1500 * ms})
	}
	agents := []kind{
		{Kill, BusyAgent, "", 0, 3 * s}, {Kill, BusyAgent, "", 0, 3 * s}, {Kill, BusyAgent, "", 0, 3 * s},
		{Kill, Agent, "", 20 * s, 25 * s}, // longer than the lease TTL and the grace period
		{Terminate, BusyAgent, "", 0, 3 * s}, {Freeze, BusyAgent, "", 300 * ms, 4 * s},
		{Freeze, BusyAgent, "", 9 * s, 13 * s}, // longer than the timeout of a step
		{Disconnect, Agent, failpoint.Etcd, 2 * s, 15 * s},
	}
	clocks := []kind{{StepClock, Leader, "", s, 6 * s}, {StepClock, NextLeader, "", s, 4 * s}}
	replicas = append(replicas, slices.Concat(clocks, clocks)...)
	agents = append(agents, kind{StepClock, Agent, "", s, 6 * s})
	gentle := []kind{
		{Terminate, GentleAgent, "", 0, 8 * s}, {Kill, GentleAgent, "", 0, 8 * s}, {Kill, GentleAgent, "", 7 * s, 8 * s},
		{SlowProbe, GentleAgent, "", 8 * s, 20 * s}, {SlowProbe, GentleAgent, "", 8 * s, 20 * s}, {StepClock, GentleAgent, "", s, 6 * s},
	}
	return []track{
		{"replicas", replicas, s, 4 * s},
		{"etcd", []kind{
			{Kill, EtcdMember, "", 500 * ms, 4 * s}, {Kill, EtcdMember, "", 500 * ms, 4 * s}, {Terminate, EtcdMember, "", 0, 2 * s},
			{Freeze, EtcdMember, "", s, 5 * s}, {Kill, EtcdQuorum, "", s, 5 * s}, {Freeze, EtcdQuorum, "", s, 5 * s},
		}, 6 * s, 14 * s},
		{"mongod", []kind{
			{Kill, Primary, "", 500 * ms, 4 * s}, {Kill, Secondary, "", s, 5 * s}, {Terminate, Primary, "", s, 3 * s},
			{Freeze, Primary, "", s, 6 * s}, {Kill, MongodQuorum, "", s, 4 * s},
		}, 10 * s, 20 * s},
		{"agents 1", agents, 300 * ms, 2 * s},
		{"agents 2", agents, 300 * ms, 3 * s},
		{"illness", []kind{{Sicken, Agent, "", 2 * s, 8 * s}}, 200 * ms, 2 * s},
		{"gentle 1", gentle, s, 4 * s},
		{"gentle 2", gentle, s, 4 * s},
		{"foreign", []kind{{Hostile, ForeignAgent, "", s, 6 * s}}, 500 * ms, 3 * s},
		{"datastores", []kind{
			{Kill, Datastore, "", 3 * s, 15 * s}, {Kill, Datastore, "", 3 * s, 15 * s}, {Freeze, Datastore, "", 3 * s, 30 * s},
			{SwitchOver, Datastore, "", 0, 0}, {SwitchOver, Datastore, "", 0, 0}, {PauseFailover, Datastore, "", s, 4 * s},
		}, s, 4 * s},
	}
}

// machineTracks returns the fault sequences for whole machines. Only the network track delays packets.
func machineTracks() []track {
	const s = time.Second
	controlPlane := []kind{
		{PowerOff, Leader, "", 0, 10 * s}, {PowerOff, Leader, "", 0, 10 * s}, {PowerOff, Follower, "", 0, 10 * s},
		{CutOff, Leader, "", s, 15 * s}, {Deafen, Leader, "", s, 15 * s}, {Mute, Leader, "", s, 15 * s}, {CutOff, Follower, "", s, 15 * s},
		{FillDisk, Leader, "", 5 * s, 15 * s}, {Hang, Leader, "", 0, 0}, {TakeMemory, Leader, "", 0, 0},
		{StepClock, Leader, "", 5 * s, 15 * s}, {StepClock, Follower, "", 5 * s, 15 * s},
		{PowerOff, ControlPlane, "", 0, 5 * s}, {PowerOff, EtcdQuorum, "", 5 * s, 15 * s}, {CutOff, EtcdQuorum, "", 5 * s, 15 * s},
	}
	nodes := []kind{
		{PowerOff, BusyNode, "", 0, 5 * s}, {PowerOff, BusyNode, "", 0, 5 * s}, {PowerOff, Node, "", 20 * s, 25 * s}, // longer than the lease TTL and the grace period
		{CutOff, BusyNode, "", s, 15 * s}, {Deafen, BusyNode, "", s, 15 * s}, {Mute, BusyNode, "", s, 15 * s},
		{FillDisk, Node, "", 5 * s, 15 * s}, {Hang, BusyNode, "", 0, 0}, {TakeMemory, BusyNode, "", 0, 0}, {StepClock, Node, "", 5 * s, 15 * s},
	}
	return []track{
		{"control plane", controlPlane, 8 * s, 16 * s}, // the interval lets the runs make progress between faults
		{"nodes 1", nodes, 3 * s, 10 * s},
		{"nodes 2", nodes, 3 * s, 10 * s},
		{"network", []kind{
			{LosePackets, Leader, "", 5 * s, 15 * s}, {Delay, Leader, "", 5 * s, 15 * s}, {LosePackets, Follower, "", 5 * s, 15 * s},
			{Delay, Follower, "", 5 * s, 15 * s}, {LosePackets, Node, "", 5 * s, 15 * s}, {Delay, Node, "", 5 * s, 15 * s},
		}, 5 * s, 15 * s},
	}
}

// A slow probe takes longer than callers wait for a response, but stays within the probe's own timeout.
const maxAnswer, maxProbe = 3 * time.Second, 9 * time.Second

// Schedule generates process faults from a seed, sorted by time.
func Schedule(seed uint64, duration, ttl time.Duration) []Fault {
	return schedule(tracks(ttl), seed, duration)
}

// CalmSchedule is like Schedule, with five times as long between two faults.
func CalmSchedule(seed uint64, duration, ttl time.Duration) []Fault {
	calm := tracks(ttl)
	for i := range calm {
		calm[i].min, calm[i].max = 5*calm[i].min, 5*calm[i].max
	}
	return schedule(calm, seed, duration)
}

// MachineSchedule generates machine faults from a seed, sorted by time.
func MachineSchedule(seed uint64, duration time.Duration) []Fault {
	return schedule(machineTracks(), seed, duration)
}

func schedule(tracks []track, seed uint64, duration time.Duration) []Fault {
	var all []Fault
	for i, track := range tracks {
		random := rand.New(rand.NewPCG(seed, uint64(i)))
		between := func(from, to time.Duration) time.Duration {
			return (from + time.Duration(random.Int64N(int64(to-from)+1))).Truncate(time.Millisecond)
		}
		var left []kind // the kinds that remain in this round; each kind occurs once per round
		for at := between(0, track.max); at < duration; {
			if len(left) == 0 {
				left = slices.Clone(track.kinds)
				random.Shuffle(len(left), func(i, j int) { left[i], left[j] = left[j], left[i] })
			}
			k := left[0]
			left = left[1:]
			f := Fault{At: at, Track: track.name, Action: k.action, Target: k.target, Nth: 1 + random.IntN(100), Lasts: between(k.min, k.max)}
			switch {
			case f.atPoint():
				f.Point = k.peerPoint
				if f.Nth = 1 + f.Nth%3; slices.Contains(rarePoints, f.Point) {
					f.Nth = 1
				}
			case f.Action == Disconnect:
				f.Peer = k.peerPoint
			case f.Action == Delay:
				f.By = between(20*time.Millisecond, 200*time.Millisecond)
			case f.Action == SlowProbe:
				f.By = between(maxAnswer, maxProbe)
			case f.Action == StepClock:
				if f.By = between(5*time.Second, 2*time.Minute); random.IntN(2) == 0 {
					f.By = -f.By
				}
			}
			next := at + f.Lasts + between(track.min, track.max)
			f.Lasts = min(f.Lasts, duration-at)
			all = append(all, f)
			at = next
		}
	}
	slices.SortStableFunc(all, func(a, b Fault) int { return cmp.Compare(a.At, b.At) })
	return all
}
