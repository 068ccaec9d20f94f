package mysql

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
)

// position is a position in a source's binary log. A replica reports a file and an offset even if it uses GTIDs. The exception is a
// log that MariaDB 12.3 keeps in a storage engine: such a log has only GTIDs to compare.
type position struct {
	File, Offset int64
	GTIDs        string `json:",omitempty"` // MariaDB's last GTID of each replication domain
	InEngine     bool   `json:",omitempty"` // true for the end of a log in a storage engine
}

var (
	gtidList = oneOf(`(\d+-\d+-\d+(,\s*\d+-\d+-\d+)*)?`)
	logFile  = oneOf(`.*\.\d+`)
)

func newPosition(file string, offset int64, gtids string) position {
	number, _ := strconv.ParseInt(file[strings.LastIndexByte(file, '.')+1:], 10, 64)
	return position{File: number, Offset: offset, GTIDs: gtids}
}

// parseLogEnd parses a row that has either the column "gtids", or the columns "file" and "position".
func parseLogEnd(row fields) (position, error) {
	switch gtids, inEngine := row["gtids"]; {
	case inEngine && gtidList.MatchString(gtids):
		return position{GTIDs: gtids, InEngine: true}, nil
	case logFile.MatchString(row["file"]) && integer.MatchString(row["position"]):
		return newPosition(row["file"], row.number("position"), ""), nil
	}
	return position{}, fmt.Errorf("this version of the agent does not know the log position %.64q", cmp.Or(row["gtids"], row["file"]+":"+row["position"]))
}

// reaches reports whether p is at or after the other position. A replica keeps the domains of its earlier sources, so only the
// domains of the source's log count.
func (p position) reaches(other position) bool {
	if !p.InEngine && !other.InEngine {
		return cmp.Or(cmp.Compare(p.File, other.File), cmp.Compare(p.Offset, other.Offset)) >= 0
	}
	own := p.sequences()
	for domain, needed := range other.sequences() {
		if sequence, present := own[domain]; sequence < needed && (present || other.InEngine) {
			return false
		}
	}
	return true
}

// gapTo returns a rough measure of how far a later position is ahead, in bytes or in transactions.
func (p position) gapTo(later position, byGTIDs bool) (gap int64) {
	const usualFile = 1 << 30
	if !byGTIDs {
		return (later.File-p.File)*usualFile + later.Offset - p.Offset
	}
	own := p.sequences()
	for domain, sequence := range later.sequences() {
		gap += int64(sequence - min(own[domain], sequence))
	}
	return gap
}

// sequences maps each replication domain to its last sequence number.
func (p position) sequences() map[string]uint64 {
	last := map[string]uint64{}
	for _, g := range parseGTIDs(p.GTIDs) {
		last[g.domain] = g.sequence
	}
	return last
}

// gtid identifies a transaction in MariaDB.
type gtid struct {
	domain, server string
	sequence       uint64
}

func parseGTIDs(list string) (all []gtid) {
	for text := range strings.SplitSeq(list, ",") {
		if parts := strings.Split(strings.TrimSpace(text), "-"); len(parts) == 3 {
			sequence, _ := strconv.ParseUint(parts[2], 10, 64)
			all = append(all, gtid{parts[0], parts[1], sequence})
		}
	}
	return all
}

// grewSince reports whether a write has moved the end of a log. A restart begins a new file without any write.
func (p position) grewSince(earlier position) bool {
	if p.InEngine {
		return earlier.InEngine && !earlier.reaches(p)
	}
	return p.File == earlier.File && p.Offset > earlier.Offset
}

// replicaPosition returns how far a replica has applied its source's log. For a delayed replica it returns how far the replica has
// received the log. Otherwise a new agent would not know the lag until it had watched the replica for the whole delay.
func replicaPosition(link fields, delayed bool) position {
	if delayed {
		return newPosition(link["source_log_file"], link.number("read_source_log_pos"), link["gtid_io_pos"])
	}
	return newPosition(link["relay_source_log_file"], link.number("exec_source_log_pos"), link["gtid_replica_pos"])
}
