package dev

import (
	"fmt"
	"strconv"
	"time"
)

// newest maps each driver to the version that an upgrade installs.
var newest = map[string]string{"redis": "7.2.7", "patroni": "16.6", "mongodb": "7.0.15", "kafka": "3.9.0"}

// products maps each driver to the name of its datastore.
var products = map[string]string{"redis": "Redis", "patroni": "PostgreSQL", "mongodb": "MongoDB", "kafka": "Kafka"}

// settings maps each driver to the name and the usual value of a setting.
var settings = map[string][2]string{"redis": {"maxmemory", "8gb"}, "patroni": {"work_mem", "16MB"},
	"mongodb": {"net.maxIncomingConnections", "4000"}, "kafka": {"num.io.threads", "8"}}

// crashAfter is when the primary of a cluster that is meant to fail over goes down, counted from when the control plane is ready.
const crashAfter = 6 * time.Second

// simulated returns the simulated clusters in their initial state, or nil if c.Fleet is false.
func (c Config) simulated() []*datastore {
	if !c.Fleet {
		return nil
	}
	return simulatedFleet()
}

// simulatedFleet returns clusters with different topologies. Most of them need maintenance.
func simulatedFleet() []*datastore {
	const library, kernel = "libssl.so.3 has been replaced", "a newer kernel is installed"

	sessions := newDatastore("sessions", "redis", "production", "7.2.7", 6)
	for i, slots := range []string{"0-5460", "5461-10922", "10923-16383"} {
		sessions.addShard(slots, i, 3+(i+1)%3)
	}
	for _, m := range sessions.members {
		m.needsRestart = library
	}
	sessions.members[2].version, sessions.members[5].version = "7.2.4", "7.2.4"
	sessions.members[4].running = "12gb" // as after a CONFIG SET that nobody has written to the file

	staging := newDatastore("sessions-staging", "redis", "staging", "7.2.4", 3)
	staging.addShard("data", 0, 1, 2)
	staging.failsOver, staging.members[2].running = true, "2gb"

	orders := newDatastore("orders", "patroni", "production", "16.4", 3)
	orders.addShard("orders", 0, 1, 2)
	orders.members[0].needsReboot, orders.members[1].needsReboot, orders.members[2].behind = kernel, kernel, 412

	billing := newDatastore("billing", "patroni", "production", "16.6", 3)
	billing.addShard("billing", 1, 0, 2)
	billing.members[0].updates, billing.members[2].updates, orders.members[1].updates = 14, 14, 3

	catalog := newDatastore("catalog", "mongodb", "production", "7.0.15", 3)
	catalog.addShard("rs0", 0, 1, 2)
	catalog.shards[0].needs = 2
	catalog.members[2].unhealthy = "it has not reached the primary for 5 minutes"

	events := newDatastore("events", "kafka", "production", "3.9.0", 4)
	for i := range 12 {
		events.addShard("clicks-"+strconv.Itoa(i), i%4, (i+1)%4, (i+2)%4)
	}
	events.members[3].needsReboot = kernel

	carts := newDatastore("carts", "redis", "production", "7.2.7", 3)
	carts.addShard("data", 0, 1, 2)
	carts.holdsMB = 96
	for _, m := range carts.members {
		m.running, m.configured = "200mb", "200mb"
	}

	return []*datastore{sessions, staging, orders, billing, catalog, events, carts}
}

// newDatastore returns a cluster whose members are in the zones a, b and c in turn.
func newDatastore(name, driver, env, version string, size int) *datastore {
	d := &datastore{name: name, driver: driver, env: env, setting: settings[driver][0], lists: time.Now().Add(-3 * time.Hour)}
	for i := range size {
		booted := time.Now().AddDate(0, 0, -30).Truncate(24 * time.Hour)
		d.members = append(d.members, &member{datastore: d, started: booted, booted: booted, id: fmt.Sprintf("%s-%d", name, i+1), zone: string("abc"[i%3]), version: version,
			running: settings[driver][1], configured: settings[driver][1], reboots: make(chan struct{}, 1)})
	}
	return d
}

// addShard adds a shard with a copy on each of the given members. The first member is the primary.
func (d *datastore) addShard(id string, members ...int) {
	s := &shard{id: id, primary: d.members[members[0]]}
	for _, i := range members {
		s.copies = append(s.copies, d.members[i])
	}
	d.shards = append(d.shards, s)
}
