package mysql

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// A server must keep its role across a restart. MySQL saves the role with SET PERSIST, which outranks all options. MariaDB cannot do that.
// So the options of each MariaDB server make it a read-only replica, and only the primary has a further option file: the role file.

// The semi-synchronous roles. See server.spelled.
const (
	semiSyncSource  = "rpl_semi_sync_source_enabled"
	semiSyncReplica = "rpl_semi_sync_replica_enabled"
)

// startRole is how a server would start.
type startRole struct {
	Writable bool `json:"writable,omitempty"`
	// Source and Replica are MariaDB's semi-synchronous roles. Replica is the value that the server would have without its role file.
	Source  bool `json:"source,omitempty"`
	Replica bool `json:"replica,omitempty"`
	// Persisted has readOnly and superReadOnly, as far as MySQL has saved them.
	Persisted map[string]bool `json:"persisted,omitempty"`
}

// roleOptions has the options that decide on a server's role.
type roleOptions struct {
	readOnlyOptions
	others map[string]option // by the names of MySQL 8.4
}

func readRoleOptions(p process, own *server) (roleOptions, error) {
	r := roleOptions{readOnlyOptions{found: map[string]option{}}, map[string]option{}}
	err := readOptions(p, p.optionGroups(own.isMaria(), driver.Release(own.version())), func(name string, o option) error {
		r.others[newWords.Replace(name)] = o
		return r.set(name, o)
	})
	if file := r.found["init_file"]; err == nil && file.value != "" {
		err = errors.New("the init_file in " + file.place() + " could make the server writable")
	}
	if err != nil {
		return r, unreadableOptions(err)
	}
	return r, nil
}

func unreadableOptions(why error) error {
	return new(handover.Refusal("the agent cannot tell in which role the server would start, because %s", why).
		Advise("change that, so that plain option files decide on read_only"))
}

func (r roleOptions) role(persisted map[string]string) startRole {
	on := func(name string) bool {
		o, set := r.others[name]
		value, _ := o.flagValue()
		return set && value
	}
	next := nextStart{readOnly: r.readOnlyOptions, persisted: persisted}
	role := startRole{Writable: !next.startsWith(readOnly) && !next.startsWith(superReadOnly), Source: on(semiSyncSource), Replica: on(semiSyncReplica)}
	for _, name := range []string{readOnly, superReadOnly} {
		if _, saved := persisted[name]; saved {
			if role.Persisted == nil {
				role.Persisted = map[string]bool{}
			}
			role.Persisted[name] = next.startsWith(name)
		}
	}
	return role
}

// readStartRole returns how the server would start now. A *handover.Problem says why a hand-over could not change that.
func (m *mover) readStartRole(ctx context.Context, own *admin) (none startRole, _ error) {
	_, p, err := m.findProcess(ctx, own.local.PID)
	if err != nil {
		return none, unreadableOptions(err)
	}
	options, err := readRoleOptions(p, own.server)
	if err != nil {
		return none, err
	}
	if own.isMaria() {
		role := options.role(nil)
		asReplica, err := roleFile(m.file().OptionFile).check(p, own.server)
		role.Replica = asReplica.Replica
		return role, err
	}
	persisted, err := own.readPersisted(ctx)
	_, inOptions := options.others["gtid_mode"]
	switch {
	case err != nil:
		return none, err
	case !own.is("persisted_globals_load") || slices.Contains(p.args, "--no-defaults"):
		return none, new(handover.Refusal("the server does not load persisted settings, so a restart would undo a hand-over").
			Advise("remove persisted_globals_load=OFF and --no-defaults from its options"))
	case options.found["server_id"].value != own.id() && !inOptions && persisted["gtid_mode"] == "": // a build can have further default files
		return none, unreadableOptions(errors.New("it does not find the option file that sets server_id"))
	}
	return options.role(persisted), nil
}

// roleFile is the path of MariaDB's role file. Root has chosen it.
type roleFile string

const roleFileHead = "# Only the primary has this file. repliagent writes and deletes it in a hand-over.\n[mysqld]\n"

func roleFileContent(role startRole) string {
	content := roleFileHead
	if role.Writable {
		content += "read_only = OFF\n"
	}
	if role.Source { // after a crash, some versions cut the end off the binary log of a server that has the replica's role
		content += "rpl_semi_sync_master_enabled = ON\nrpl_semi_sync_slave_enabled = OFF\n"
	}
	return content
}

// check returns how the server would start without the role file. It fails unless that file alone makes the server start as a primary.
func (f roleFile) check(p process, own *server) (asReplica startRole, _ error) {
	path := string(f)
	if path == "" {
		return asReplica, new(handover.Refusal("MariaDB needs an option file to keep its role across a restart").
			Advise("set datastore.hand_over.option_file to a new file that the server reads last, such as /etc/mysql/mariadb.conf.d/99-primary.cnf"))
	}
	if err := unix.Access(filepath.Dir(path), unix.W_OK); err != nil {
		return asReplica, new(handover.Refusal("the agent cannot write %s: %s", path, err).Advise("correct datastore.hand_over.option_file, or the rights of its folder"))
	}
	if line := f.foreignLine(); line > 0 {
		return asReplica, new(handover.Refusal("a hand-over would delete the option in %s:%d", path, line).Advise("move it to another file"))
	}
	assume := func(role startRole) (roleOptions, error) {
		p.assumed = &assumedFile{path, roleFileContent(role)}
		return readRoleOptions(p, own)
	}
	without, err := assume(startRole{})
	if err != nil {
		return asReplica, err
	}
	with, err := assume(startRole{Writable: true, Source: true})
	asReplica = without.role(nil)
	switch asPrimary := with.role(nil); {
	case err != nil:
		return asReplica, err
	case asReplica.Writable:
		return asReplica, new(handover.Refusal("the server would start writable without %s", path).
			Advise("set read_only = ON in an earlier option file of each member, and on the primary read_only = OFF in %s", path))
	case !asPrimary.Writable || !asPrimary.Source:
		return asReplica, new(handover.Refusal("the server would not read %s, or a later option overrides it", path).
			Advise("set datastore.hand_over.option_file to a file that the server reads last, and keep read_only off the command line"))
	case asReplica.Source && own.link() == nil:
		return asReplica, new(handover.Refusal("%s makes the server a semi-synchronous source, so as a replica it would wait for acknowledgements after each start",
			without.others[semiSyncSource].place()).Advise("move that option to %s on the primary, and remove it on the replicas", path))
	}
	return asReplica, nil
}

// foreignLine returns the number of the first line with another option than those of a role, or 0.
func (f roleFile) foreignLine() int {
	content, _, _ := machine.ReadFile(string(f)) // only the primary has the file
	for i, line := range strings.Split(string(content), "\n") {
		name, _, _ := strings.Cut(strings.ReplaceAll(line, "-", "_"), "=")
		name = newWords.Replace(strings.TrimSpace(name))
		if name != "" && !strings.ContainsAny(name[:1], "#;[") && !slices.Contains([]string{readOnly, semiSyncSource, semiSyncReplica}, name) {
			return i + 1
		}
	}
	return 0
}

// save makes the server start in a role, even after a power failure. A read-only server without a semi-synchronous role has no file.
func (f roleFile) save(role startRole) error {
	path := string(f)
	if path == "" {
		return errors.New("datastore.hand_over.option_file has been removed from the agent's file")
	}
	if role.Writable || role.Source {
		return atomicfile.Write(path, []byte(roleFileContent(role)), 0o644)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDirectory(filepath.Dir(path))
}

func (f roleFile) exists() bool {
	_, err := os.Lstat(string(f))
	return !errors.Is(err, fs.ErrNotExist)
}

// syncSettings makes what the server has saved of its role survive a power failure. The servers do not sync their data directory when they
// replace mysqld-auto.cnf or delete master.info.
func (a *admin) syncSettings() error {
	view, dir := a.local.view, a.local.dataDir
	_, err := machine.Read(view, filepath.Join(dir, "mysqld-auto.cnf"), func(file *os.File, _ fs.FileInfo) (bool, error) { return true, file.Sync() })
	if err == nil || machine.IsAbsent(err) {
		err = view.Pin(dir+"/.", atomicfile.SyncDirectory)
	}
	if err != nil {
		return fmt.Errorf("sync its saved settings: %w", err)
	}
	return nil
}
