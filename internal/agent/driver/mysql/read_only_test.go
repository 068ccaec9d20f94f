package mysql

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAReplicaIsRefusedOnlyIfItsOptionsAreKnownToLackReadOnly(t *testing.T) {
	const (
		id, maria, oracle = "server_id=2\n", "10.11.6-MariaDB", "8.4.3"
		silent, doubt     = "", "read_only was set at run time"
	)
	for _, c := range []struct {
		name, file, args, version string
		saved                     map[string]string
		super, primary, writable  bool
		sinceStart, handsOver     bool
		refused                   bool
		says                      string
	}{
		{name: "it is in no file", file: id, refused: true, says: "Add read_only = ON below "},
		{name: "it was removed from the file", file: id, sinceStart: true, refused: true, says: "main:2"},
		{name: "other settings have similar names", file: id + "innodb_read_only=0\ntransaction_read_only\nread_buffer_size=1M\n", refused: true, says: "below"},
		{name: "a later line turns it off", file: id + "read_only\nread-only=0\n", refused: true, says: "main:4"},
		{name: "the command line turns it off", file: id + "read_only\n", args: "--read-only=OFF", refused: true, says: "override bad_start"},
		{name: "MySQL ignores MariaDB's group", file: id + "[mariadb]\nread_only\n", version: oracle, super: true, refused: true, says: "Add super_read_only = ON"},
		{name: "a saved value turns it off", file: id + "read_only\n", version: oracle, saved: map[string]string{readOnly: "OFF"}, refused: true, says: "SET PERSIST read_only = ON"},

		{name: "it is in the file", file: id + "[mariadb]\nloose-read-only\n", says: silent},
		{name: "it is on the command line", file: id, args: "--read-only", says: silent},
		{name: "a stricter mode", file: id + "read_only=no_lock_no_admin\n", says: silent},
		{name: "super_read_only includes it", file: id + "super_read_only=1\n", version: oracle, super: true, says: silent},
		{name: "it is saved", file: id, version: oracle, saved: map[string]string{readOnly: "ON"}, says: silent},
		{name: "the replica is writable now", file: id, writable: true, says: silent},
		{name: "unknown files, and no command", sinceStart: true, says: silent},
		{name: "a primary that restarts in place", file: id, primary: true, writable: true, says: silent},

		{name: "the agent reads the wrong files", file: "server_id=7\n", says: doubt},
		{name: "an init_file may set it", file: id + "init_file=/secret.sql\n", says: doubt},
		{name: "an abbreviation", file: id + "read_on=secret\n", says: doubt},
		{name: "a file that the server may not read", file: "!include DIR/closed-id\n", says: doubt},
		{name: "only super_read_only is lost", file: id + "read_only\n", version: oracle, super: true, says: "administrators can write"},
		{name: "a read-only server without a source", file: id, primary: true, says: "clients can write"},
		{name: "a primary that hands over", file: id, primary: true, writable: true, handsOver: true, says: "its stop is refused if"},
	} {
		onOff := map[bool]string{true: "ON", false: "OFF"}
		own := &server{Variables: fields{"version": cmp.Or(c.version, maria), "server_id": "2", readOnly: onOff[!c.writable], superReadOnly: onOff[c.super]}}
		if !c.primary {
			own.Links = []fields{{}}
		}
		args := optionCase{file: c.file, args: c.args}.write(t, "")
		writeOptions(t, strings.TrimSuffix(strings.TrimPrefix(args[0], "--defaults-file="), "main")+"closed-id", id, 0)
		p := process{args: args, view: unprivileged(t)}
		next := nextStart{own: own, persisted: c.saved, handsOver: c.handsOver, readOnly: readReadOnlyOptions(p, own)}
		if !c.sinceStart {
			next.variables = variables{readOnly: {origin: fromSQL}}
		}
		var got record.StartReport
		next.judgeReadOnly(&got)
		text := fmt.Sprint(got.Harms) + got.NotChecked
		if (harmOf(got.Harms) == record.HarmWritableReplica) != c.refused || !strings.Contains(text, c.says) || c.says == silent && text != "[]" ||
			strings.Contains(text, "secret") {
			t.Errorf("%s: want refused %t and %q; got %s", c.name, c.refused, c.says, text)
		}
	}
}
