package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

const (
	roleSecondary = "SECONDARY"
	// longestChain is how many sources there may be above a replica.
	longestChain = 4
	// remember is how long a replica that has gone is expected back. A source knows only those that are connected.
	remember = time.Hour
)

// judgePrimary judges a server that has no source.
func (m *mysql) judgePrimary(ctx context.Context, own *server, f *driver.Facts) error {
	replicas, err := own.replicas(ctx)
	if err != nil {
		return err
	}
	f.Role, f.Duty, f.Attributes["replicas"] = record.RolePrimary, driver.Alone, len(replicas)
	if len(replicas) > 0 {
		m.hadReplicas, f.Marks = time.Now(), []string{own.mark()}
	}
	f.Members = []record.Member{{ID: own.id()}}
	for _, replica := range replicas {
		f.Members = append(f.Members, record.Member(replica))
	}
	if time.Since(m.hadReplicas) < remember || own.number("replica_connections") > 0 || own.is("rpl_semi_sync_source_enabled") {
		f.Duty = driver.CannotHandOver
	}
	if own.is("rpl_semi_sync_source_enabled") {
		f.Attributes["semi_sync"] = own.is("rpl_semi_sync_source_status")
	}
	if own.is("read_only") { // such as after a crash, or a failover that has left it behind
		f.Degrade(wire.StatusUnhealthy, "it is read-only and replicates from no source; make it writable, or a replica")
		return nil
	}
	f.Shards[0].Lag = driver.Seconds(0)
	return nil
}

// judgeReplica judges a server that has a source.
func (m *mysql) judgeReplica(ctx context.Context, own *server, f *driver.Facts) {
	f.Role, f.Attributes["primary"], f.Attributes["delay"] = roleSecondary, own.sourceAddress(), own.link.number("sql_delay")
	f.Attributes["semi_sync"] = own.is("rpl_semi_sync_replica_status")
	if fault := linkFault(own.link); fault != "" {
		f.Degrade(wire.StatusUnhealthy, "%s", fault)
	}
	if stopped(own.link, "io") || stopped(own.link, "sql") {
		f.MarkUnsafe("somebody has stopped its replication, or has not started it")
	}
	if own.number("replica_open_temp_tables") > 0 {
		f.MarkUnsafe("its replication has temporary tables open, which a restart would drop")
	}

	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	chain := []*server{own}
	for last := own; last.link != nil; last = chain[len(chain)-1] {
		source, err := m.sourceOf(ctx, last)
		switch {
		case err != nil:
			f.Degrade(wire.StatusUnhealthy, "its source %s cannot be asked: %s", last.sourceAddress(), err)
			f.MarkUnsafe("its primary does not answer, so it may have writes that no other server has")
			return
		case source.unsupported != "":
			f.Unsupported = "its source " + last.sourceAddress() + " " + source.unsupported
		case slices.ContainsFunc(chain, func(s *server) bool { return s.id() == source.id() }):
			f.Unsupported = "it replicates in a ring, or from one, through " + last.sourceAddress() + "; the driver does not know primary-primary replication"
		case len(chain) > longestChain:
			f.Unsupported = fmt.Sprintf("none of the %d servers above it is a primary", longestChain)
		}
		if f.Unsupported != "" {
			return
		}
		chain = append(chain, source)
	}
	f.Members = []record.Member{{ID: own.id()}}
	for i, source := range chain[1:] {
		f.Members = append(f.Members, record.Member{ID: source.id(), Address: chain[i].sourceAddress()})
	}
	top := chain[len(chain)-1]
	f.Marks = []string{top.mark(), top.galeraMark()}
	if f.Status == wire.StatusHealthy {
		m.judgeLag(ctx, chain, f)
	}
	m.judgeSpare(ctx, own, chain[1], f)
}

// sourceOf asks the source of a replica.
func (m *mysql) sourceOf(ctx context.Context, replica *server) (*server, error) {
	source, err := m.read(ctx, replica.sourceAddress())
	if err == nil && replica.link.is("replica_io_running") && !replica.follows(source.id()) {
		return nil, fmt.Errorf("the server there has server_id %s, and the replica is connected to %s", source.id(), replica.link["source_server_id"])
	}
	return source, err
}

// stopped reports whether the thread "io" or "sql" of a link has been stopped without an error.
func stopped(link fields, thread string) bool {
	return link["replica_"+thread+"_running"] == "No" && link.number("last_"+thread+"_errno") == 0
}

// linkFault returns why a replica does not replicate, or "". It gives only the number of an error, because the text can quote rows and statements.
func linkFault(link fields) string {
	switch {
	case stopped(link, "io") || stopped(link, "sql"):
		return "its replication is stopped"
	case !link.is("replica_sql_running"):
		return "its replication has failed with error " + link["last_sql_errno"] + "; see SHOW REPLICA STATUS"
	case link.is("replica_io_running"):
		return ""
	case link.number("last_io_errno") != 0:
		return "it is not connected to its source, after error " + link["last_io_errno"] + "; see SHOW REPLICA STATUS"
	}
	return "it is not connected to its source"
}

// position is a place in the binary log of a source. A replica reports its places in that log also if it uses GTIDs.
type position struct{ file, offset int64 }

func newPosition(file string, offset int64) position {
	number, _ := strconv.ParseInt(file[strings.LastIndexByte(file, '.')+1:], 10, 64)
	return position{number, offset}
}

func (p position) reaches(other position) bool {
	return cmp.Or(cmp.Compare(p.file, other.file), cmp.Compare(p.offset, other.offset)) >= 0
}

// judgeLag measures each step of a chain, which leads from this server to the primary.
func (m *mysql) judgeLag(ctx context.Context, chain []*server, f *driver.Facts) {
	var sum time.Duration
	for i, replica := range chain[:len(chain)-1] {
		lag, behind, err := m.measure(ctx, &m.trails[i], replica, chain[i+1])
		if err != nil {
			behind = "its lag cannot be measured: " + err.Error()
		}
		if behind != "" && i > 0 {
			behind = "its source " + chain[i-1].sourceAddress() + " is not well: " + behind
		}
		if behind != "" {
			f.Degrade(wire.StatusUnhealthy, "%s", behind)
		}
		if lag == nil {
			return
		}
		sum += *lag
	}
	f.Shards[0].Lag = driver.Seconds(sum)
}

// measure returns how far a replica is behind its source, or nil if that is not known. Behind is "" if that is close enough.
//
// Of a delayed replica it measures what has been received, and adds the age of what is being applied. Else a new agent would have to watch it for
// the whole delay. That age alone proves nothing: it is 0 on a dead line.
func (m *mysql) measure(ctx context.Context, trail *driver.LagTracker[position], replica, source *server) (lag *time.Duration, behind string, err error) {
	link := replica.link
	if fault := linkFault(link); fault != "" {
		return nil, fault, nil
	}
	delay := time.Duration(link.number("sql_delay")) * time.Second
	place := func() position {
		if delay > 0 {
			return newPosition(link["source_log_file"], link.number("read_source_log_pos"))
		}
		return newPosition(link["relay_source_log_file"], link.number("exec_source_log_pos"))
	}
	measurement := driver.Measurement[position]{History: source.id() + " " + source.startID(), Asked: time.Now(),
		Applied: func(ctx context.Context) (func(position) bool, error) {
			links, err := replica.links(ctx)
			if err != nil || len(links) != 1 || links[0]["source_server_id"] != source.id() {
				return nil, cmp.Or(err, errors.New("its source has just changed"))
			}
			link = links[0]
			return place().reaches, nil
		}}
	if measurement.Position, err = source.logEnd(ctx); err != nil {
		return nil, "", err
	}
	if !measurement.Position.reaches(place()) {
		return nil, "its position is beyond the end of its source's binary log", nil
	}
	seconds, behind, err := trail.Measure(ctx, m.config.MaxLag, measurement)
	if behind != "" && !replica.isMaria() { // MySQL's parallel applier moves its position only every 300 ms, which is longer than one try
		seconds, behind, err = trail.Measure(ctx, m.config.MaxLag, measurement)
	}
	if seconds == nil {
		return nil, behind, err
	}
	lag = new(time.Duration(seconds.Value * float64(time.Second)))
	if delay == 0 {
		return lag, behind, nil
	}
	age := time.Duration(link.number("seconds_behind_source")) * time.Second
	switch {
	case link["sql_remaining_delay"] != "": // it waits for a transaction to be due, so it has applied all that are
		age = max(0, delay-time.Duration(link.number("sql_remaining_delay"))*time.Second)
	case link["seconds_behind_source"] == "":
		return nil, "", errors.New("it does not say how old the transaction is that it applies")
	case age > delay+m.config.MaxLag:
		behind = fmt.Sprintf("it is %s behind its primary; its delay is %s, and max_lag is %s", age, delay, m.config.MaxLag)
	}
	return new(max(*lag, age)), behind, nil
}

// logEnd returns the end of the server's binary log.
func (s *server) logEnd(ctx context.Context) (position, error) {
	statement := "SHOW MASTER STATUS"
	if !s.isMaria() && s.atLeast(8, 2) {
		statement = "SHOW BINARY LOG STATUS"
	}
	rows, err := s.query(ctx, statement)
	if err != nil || len(rows) == 0 {
		return position{}, cmp.Or(err, errors.New("its source has no binary log"))
	}
	return newPosition(rows[0]["file"], rows[0].number("position")), nil
}
