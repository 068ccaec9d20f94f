package mysql

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// progress has the GTIDs of a server, in the server's own notation.
type progress struct {
	Maria bool `json:"maria,omitempty"`
	// Written is MySQL's gtid_executed, or MariaDB's gtid_binlog_pos.
	Written string `json:"written,omitempty"`
	// State and Applied are MariaDB's gtid_binlog_state and gtid_slave_pos.
	State   string `json:"state,omitempty"`
	Applied string `json:"applied,omitempty"`
}

func (s *server) readProgress(ctx context.Context) (progress, error) {
	row, err := s.queryRow(ctx, "SELECT @@version AS version /*!80000 , @@global.gtid_executed AS written */ "+
		"/*M! , @@global.gtid_binlog_pos AS written, @@global.gtid_binlog_state AS state, @@global.gtid_slave_pos AS applied */")
	if err != nil {
		return progress{}, err
	}
	p := progress{(&server{Variables: row}).isMaria(), strings.ReplaceAll(row["written"], "\n", ""), row["state"], row["applied"]}
	_, err = p.parsePosition(p.position()) // GTIDs in an unknown notation must not count as none
	return p, err
}

// positionPrefix keeps the position of a server without any transaction from being empty.
const positionPrefix = "gtid:"

func (p progress) position() string { return positionPrefix + p.Written }

// parsePosition returns the GTIDs in a result of position. It fails unless they are in the notation of this server.
func (p progress) parsePosition(position string) (gtids string, err error) {
	gtids, prefixed := strings.CutPrefix(position, positionPrefix)
	if !prefixed || p.Maria && !gtidList.MatchString(gtids) || !p.Maria && !gtidSetText.MatchString(gtids) {
		return "", fmt.Errorf("%.64q is not a position of this kind of server", position)
	}
	return gtids, nil
}

// includes reports whether the server has all of these transactions.
//
// On MariaDB, a higher sequence number in the binary log proves nothing, because a write on a replica takes the next number too.
func (p progress) includes(gtids string) bool {
	if !p.Maria {
		return len(parseGTIDSet(gtids).without(parseGTIDSet(p.Written))) == 0
	}
	applied, logged := parseGTIDs(p.Applied), parseGTIDs(p.State)
	return !slices.ContainsFunc(parseGTIDs(gtids), func(g gtid) bool {
		return !slices.ContainsFunc(applied, func(a gtid) bool { return a == g || a.domain == g.domain && a.sequence > g.sequence }) &&
			!slices.ContainsFunc(logged, func(l gtid) bool { return l.domain == g.domain && l.server == g.server && l.sequence >= g.sequence })
	})
}

// beyond returns the transactions that the server has in addition to these, or "". If an origin is given, only the transactions of the
// server with that UUID or server_id count. For MariaDB, the result has the last transaction of each domain and origin.
func (p progress) beyond(gtids, origin string) string {
	if !p.Maria {
		extra := parseGTIDSet(p.Written).without(parseGTIDSet(gtids))
		maps.DeleteFunc(extra, func(source string, _ []interval) bool { return !strings.HasPrefix(source, origin) })
		return extra.String()
	}
	final, own := position{GTIDs: gtids}.sequences(), p.State
	if origin == "" {
		own = p.Written
	}
	return formatGTIDs(slices.DeleteFunc(parseGTIDs(own), func(g gtid) bool {
		return origin != "" && g.server != origin || g.sequence <= final[g.domain]
	}))
}

// latestGTIDs returns the last of MariaDB's transactions in each domain.
func latestGTIDs(lists ...string) string {
	all := parseGTIDs(strings.Join(lists, ","))
	slices.SortStableFunc(all, func(a, b gtid) int {
		return cmp.Or(cmp.Compare(a.domain, b.domain), cmp.Compare(b.sequence, a.sequence))
	})
	return formatGTIDs(slices.CompactFunc(all, func(a, b gtid) bool { return a.domain == b.domain }))
}

func formatGTIDs(all []gtid) string {
	var texts []string
	for _, g := range all {
		texts = append(texts, fmt.Sprintf("%s-%s-%d", g.domain, g.server, g.sequence))
	}
	return strings.Join(texts, ",")
}

// gtidSet is a set of MySQL's transactions. Its keys are a server's UUID, or UUID:TAG.
type gtidSet map[string][]interval

// interval includes both ends.
type interval struct{ first, last uint64 }

const gtidsOfOneServer = `[0-9a-f-]{36}((:[a-z_]\w*)?:\d{1,19}(-\d{1,19})?)+`

var gtidSetText = oneOf(`(` + gtidsOfOneServer + `(,\s*` + gtidsOfOneServer + `)*)?`)

// parseGTIDSet parses a text that matches gtidSetText.
func parseGTIDSet(text string) gtidSet {
	set := gtidSet{}
	for ofServer := range strings.SplitSeq(text, ",") {
		parts := strings.Split(strings.TrimSpace(ofServer), ":")
		source := parts[0]
		for _, part := range parts[1:] {
			from, to, _ := strings.Cut(part, "-")
			first, err := strconv.ParseUint(from, 10, 64)
			if err != nil {
				source = parts[0] + ":" + part
				continue
			}
			last, _ := strconv.ParseUint(to, 10, 64) // a single transaction has no end
			set[source] = append(set[source], interval{first, max(first, last)})
		}
	}
	return set
}

// without returns the transactions that the other set lacks.
func (s gtidSet) without(other gtidSet) gtidSet {
	rest := gtidSet{}
	for source, intervals := range s {
		cuts := slices.SortedFunc(slices.Values(other[source]), func(a, b interval) int { return cmp.Compare(a.first, b.first) })
		for _, i := range intervals {
			for _, cut := range cuts {
				if cut.first > i.last || i.first > i.last {
					break
				}
				if cut.first > i.first {
					rest[source] = append(rest[source], interval{i.first, cut.first - 1})
				}
				i.first = max(i.first, cut.last+1)
			}
			if i.first <= i.last {
				rest[source] = append(rest[source], i)
			}
		}
	}
	return rest
}

func (s gtidSet) String() string {
	var texts []string
	for _, source := range slices.Sorted(maps.Keys(s)) {
		parts := []string{source}
		for _, i := range s[source] {
			part := strconv.FormatUint(i.first, 10)
			if i.last > i.first {
				part += "-" + strconv.FormatUint(i.last, 10)
			}
			parts = append(parts, part)
		}
		texts = append(texts, strings.Join(parts, ":"))
	}
	return strings.Join(texts, ",")
}
