package redis

import (
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
)

// This file lists the values that Redis 6.2 to 8.8 and Valkey up to 9.1 report, as far as health or a safe stop depends on them.

const (
	replicaStates = "online wait_bgsave send_bulk send_bulk_and_stream bg_transfer rdb_transmitted"
	shutdownFlags = "default save nosave now force safe failover"
	clusterFlags  = "myself master slave fail? fail handshake noaddr nofailover noflags"
	sentinelFlags = "master slave sentinel s_down o_down disconnected master_down master_reboot primary_down primary_reboot " +
		"failover_in_progress force_failover coordinated_failover promoted reconf_sent reconf_inprog reconf_done script_kill_sent"
)

// checker checks the fields of one response. Its methods take lists of words. They skip absent fields, because the fields depend on
// the version and the role.
type checker struct {
	facts  *driver.Facts
	fields fields
	whose  string // follows the field's name in a message
}

func (c checker) oneOf(names, known string) {
	for name := range strings.FieldsSeq(names) {
		if value, present := c.fields[name]; present {
			c.facts.Knows(name+c.whose, value, strings.Fields(known)...)
		}
	}
}

func (c checker) numbers(names string) {
	for name := range strings.FieldsSeq(names) {
		value, present := c.fields[name]
		if _, err := strconv.ParseInt(value, 10, 64); present && err != nil {
			c.facts.NotKnown(name+c.whose, value)
		}
	}
}

func checkFlags(f *driver.Facts, owner string, flags []string, known string) {
	for _, flag := range flags {
		if f.Unknown == "" { // a large cluster could repeat the flag hundreds of times
			f.Knows("a flag of "+owner, flag, strings.Fields(known)...)
		}
	}
}

func (a *answers) checkValues(f *driver.Facts) {
	a.Own.checkValues(f)
	if a.Cluster != nil {
		a.Cluster.checkValues(f)
	}
	if a.Sentinel != nil && a.Sentinel.Group != nil {
		a.Sentinel.Group.checkValues(f)
	}
}

func (s *server) checkRole(f *driver.Facts) {
	if !s.isSentinel() {
		f.Knows("role", s.Info.text("role"), "master", "slave")
	}
}

// checkReplication checks the values that the server's replicas depend on too.
func (s *server) checkReplication(f *driver.Facts) {
	s.checkRole(f)
	checker{f, s.Info, ""}.numbers("master_repl_offset")
	checker{f, s.Settings, ""}.numbers("min-replicas-to-write")
	for _, replica := range s.replicas() {
		c := checker{f, replica, " of replica " + replica.address()}
		c.oneOf("state", replicaStates)
		c.numbers("lag")
	}
}

func (s *server) checkValues(f *driver.Facts) {
	s.checkReplication(f)
	c := checker{f, s.Info, ""}
	c.oneOf("loading cluster_enabled repl_backlog_active master_sync_in_progress replica_announced", "0 1")
	c.oneOf("aof_enabled aof_rewrite_in_progress aof_rewrite_scheduled rdb_bgsave_in_progress", "0 1")
	c.oneOf("redis_mode server_mode", "standalone cluster")
	c.oneOf("aof_last_write_status rdb_last_bgsave_status", "ok err")
	c.oneOf("master_link_status", "up down")
	c.oneOf("master_failover_state", "no-failover waiting-for-sync failover-in-progress")
	c.numbers("slave_repl_offset slave_priority")
	checkFlags(f, "shutdown-on-sigterm", strings.Fields(s.Settings["shutdown-on-sigterm"]), shutdownFlags)
}

func (c *cluster) checkValues(f *driver.Facts) {
	f.Knows("cluster_state", c.state, "ok", "fail")
	checker{f, c.Info, ""}.numbers("cluster_slots_assigned cluster_current_epoch")
	for _, line := range c.Nodes {
		if words := len(strings.Fields(line)); words > 0 && words < memberColumns && f.Unknown == "" {
			f.NotKnown("the number of columns in CLUSTER NODES", words)
		}
	}
	for _, m := range c.members {
		checkFlags(f, "member "+m.address, m.flags, clusterFlags)
		if m.moving != "" && !strings.HasPrefix(m.moving, "[") && f.Unknown == "" {
			f.NotKnown("a slot of member "+m.address, m.moving)
		}
	}
}

func (g *group) checkValues(f *driver.Facts) {
	for _, entry := range append(g.entries(), g.Sentinels...) {
		owner := "Sentinel's entry " + entry.address()
		checkFlags(f, owner, strings.Split(entry["flags"], ","), sentinelFlags)
		checker{f, entry, " of " + owner}.numbers("quorum num-slaves config-epoch down-after-milliseconds failover-timeout slave-priority")
	}
}
