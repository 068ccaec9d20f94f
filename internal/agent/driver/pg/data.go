package pg

import (
	"encoding/binary"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// This file lists what a start needs in the data directory.

func (s *start) addData(standby bool) {
	at, inUse := s.at("data_directory"), s.server.Running("data_directory")
	s.Data = append(s.Data, needs.Data{Place: at, Dir: s.data, Marker: "global/pg_control", InUse: inUse, CopiesBack: s.Managed})
	if s.Managed { // the manager mends the mode, and writes the files that decide the role
		s.Need(at, s.data, needs.Directory)
	} else {
		s.Paths = append(s.Paths, needs.Path{Place: at, Path: s.data, Access: needs.Directory, Fatal: true, Mode: needs.Mode{Own: true, Forbidden: 0o027}})
	}
	s.inData("PG_VERSION", needs.Read, "")
	s.inData("global/pg_control", needs.Update, "")
	s.inData("postmaster.opts", needs.Write, "")
	s.inData("pg_wal", needs.Directory, "")
	for _, name := range []string{"pg_notify", "pg_replslot", "pg_twophase"} {
		s.inData(name, needs.Read, "")
	}
	for _, name := range []string{"pg_commit_ts", "pg_logical/mappings", "pg_logical/snapshots", "pg_multixact/members", "pg_multixact/offsets", "pg_subtrans", "pg_xact"} {
		s.inData(name, needs.Directory, "")
	}
	if s.value("dynamic_shared_memory_type") == "mmap" {
		s.inData("pg_dynshmem", needs.Directory, "")
	}
	if wal := s.file("pg_wal"); !s.View.Missing(wal) {
		s.Data = append(s.Data, needs.Data{Place: needs.Place{Setting: "pg_wal"}, Dir: wal, Part: true, Linked: true})
	}
	s.addTablespaces()
	if filepath.Clean(s.data) == filepath.Clean(inUse) {
		s.addState()
		if !standby {
			s.addWAL()
		}
	}
	if !s.Managed {
		s.addSignals(standby)
	}
}

func (s *start) file(name string) string { return filepath.Join(s.data, name) }

// inData adds a path in the data directory. Without an effect, the server dies of its failure.
func (s *start) inData(name string, access needs.Access, effect string) {
	s.Paths = append(s.Paths, needs.Path{Place: needs.Place{Setting: name}, Path: s.file(name), Access: access, Fatal: effect == "", OfData: true,
		What: name + " in its data directory", Effect: effect})
}

// damaged adds a fault of the data directory. A running server does not disprove it.
func (s *start) damaged(name string, fatal bool, cause, advice string) {
	s.Faults = append(s.Faults, needs.Fault{Place: needs.Place{Setting: name}, Fatal: fatal, Proven: true, OfData: true, Cause: cause, Advice: advice})
}

// addSignals adds the files that decide whether and how the server recovers.
func (s *start) addSignals(standby bool) {
	unlessFatal := func(fatal bool, effect string) string { return map[bool]string{false: effect}[fatal] }
	primary := !standby && s.View.Missing(s.file("standby.signal"))
	s.inData("recovery.conf", needs.Absent, "")
	if !standby {
		command, known := s.byFiles["restore_command"]
		s.inData("standby.signal", needs.Absent, "this primary would start as a standby")
		s.inData("recovery.signal", needs.Absent, unlessFatal(primary && known && command == "", "this primary would start a recovery from an archive"))
	} else if s.View.Missing(s.file("recovery.signal")) {
		s.inData("standby.signal", needs.Read, "this standby would start as a primary")
	}
	if s.number("server_version_num") >= 150000 { // an earlier version has the file during a backup, and renames it when it stops
		text, _, err := s.View.ReadFile(s.file("backup_label"))
		first := labelStart.FindSubmatch(text)
		hopeless := err == nil && (first == nil || primary && s.View.Missing(s.file("recovery.signal")) && s.View.Missing(s.file("pg_wal/"+string(first[1]))))
		s.inData("backup_label", needs.Absent, unlessFatal(hopeless, "the server would try to restore a backup, and might not start"))
	}
}

var labelStart = regexp.MustCompile(`^START WAL LOCATION: \S+ \(file ([0-9A-F]{24})\)`)

// addTablespaces only warns, because the server starts without a tablespace.
func (s *start) addTablespaces() {
	var own string // the directory that this version has in each tablespace
	if catalog := s.control().catalog; catalog != 0 {
		own = fmt.Sprintf("PG_%d_%d", s.number("server_version_num")/10000, catalog)
	}
	for _, link := range s.View.Glob(s.file("pg_tblspc/*")) {
		if oid, err := strconv.ParseInt(filepath.Base(link), 10, 64); err == nil && (s.server.noUse != "" || slices.Contains(s.server.use.Tablespaces, oid)) {
			at := needs.Place{Setting: "pg_tblspc"}
			s.Data = append(s.Data, needs.Data{Place: at, Dir: link, Marker: own, Part: true, Linked: true})
			s.Paths = append(s.Paths, needs.Path{Place: at, Path: filepath.Join(link, own), Access: needs.Directory, What: "the directory of a tablespace"})
		}
	}
}

// addState adds the files of the slots, and the status of the latest transactions.
func (s *start) addState() {
	const maxNames = 10_000
	slots, _ := s.View.Names(s.file("pg_replslot"), maxNames) // the check of the directory reports an error
	for _, name := range slots {
		dir := s.file("pg_replslot/" + name)
		if filepath.Ext(name) == ".tmp" || !s.View.Missing(dir+"/state") {
			continue
		}
		if info, err := s.View.Lstat(dir); err == nil && info.IsDir() { // asked last, because the slot may just have been dropped
			known := slices.ContainsFunc(s.server.slots, func(slot SavedSlot) bool { return slot.Name == name }) // the stop may save it again
			s.damaged("pg_replslot", !known, "a directory in pg_replslot has no state file", "drop that slot, or remove the directory if it belongs to no slot")
		}
	}
	switch names, err := s.View.Names(s.file("pg_xact"), maxNames); {
	case err == nil && len(names) == 0: // the stop may write the latest page again
		s.damaged("pg_xact", false, "pg_xact in its data directory is empty", "save the data while the server still runs, and then restore a backup")
	case err == nil && len(names) < maxNames:
		names = slices.DeleteFunc(names, func(name string) bool { return !segmentOfStatus.MatchString(name) })
		if len(names) > 0 {
			s.inData("pg_xact/"+names[len(names)-1], needs.Update, "")
		}
	}
}

var segmentOfStatus = regexp.MustCompile(`^[0-9A-F]{4}$`)

// control is the beginning of pg_control, which is the same in PostgreSQL 12 to 18.
type control struct {
	catalog, timeline uint32
	redo              int64 // where a recovery begins
}

// control returns the zero value if the file cannot be read.
func (s *start) control() control {
	const catalog, redo, timeline = 12, 40, 48 // offsets
	text, _, _ := s.View.ReadFile(s.file("global/pg_control"))
	if len(text) < timeline+4 || s.number("server_version_num") >= 190000 {
		return control{}
	}
	order := binary.NativeEndian
	return control{order.Uint32(text[catalog:]), order.Uint32(text[timeline:]), int64(order.Uint64(text[redo:]))}
}

// addWAL finds the segments that a primary has lost. A stop writes its checkpoint into the current segment, and the start reads it there.
// A start after a crash needs every segment since the last checkpoint.
func (s *start) addWAL() {
	const maxSegments, cure = 1024, "run SELECT pg_switch_wal() and CHECKPOINT on it now, and then take a new base backup"
	last, size, written := s.control(), s.number("wal_segment_size"), s.server.use.Written
	if last.redo == 0 || size == 0 || written < last.redo || s.server.use.Timeline != last.timeline || s.View.Access(s.file("pg_wal"), unix.R_OK|unix.X_OK) != nil {
		return
	}
	path := func(segment int64) string {
		return s.file(fmt.Sprintf("pg_wal/%08X%08X%08X", last.timeline, segment/(1<<32/size), segment%(1<<32/size)))
	}
	newest := (written - 1) / size
	for segment := newest; segment >= max(last.redo/size, newest-maxSegments); segment-- {
		if s.View.Access(path(segment), unix.R_OK|unix.W_OK) == nil {
			continue
		}
		// If the server archives, a stop moves on to a new segment first.
		fatal := segment == newest && written%size != 0 && s.server.Running("archive_mode") == "off"
		switch missing := s.View.Missing(path(segment)); {
		case s.control() != last: // a new checkpoint may have recycled the segment
		case !missing:
			s.Paths = append(s.Paths, needs.Path{Place: needs.Place{Setting: "pg_wal"}, Path: path(segment), Access: needs.Update, Fatal: fatal, What: "a segment in pg_wal"})
		case fatal:
			s.damaged("pg_wal", true, "the segment that it is writing is no longer in pg_wal", cure)
		default:
			s.damaged("pg_wal", false, "a segment since its last checkpoint is no longer in pg_wal, so it could not recover from a crash", cure)
		}
		return
	}
}
