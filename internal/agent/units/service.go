package units

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
)

// Service says how systemd will start a service the next time, according to the unit files that systemd has read.
type Service struct {
	Name           string
	Loaded, Masked bool
	PID            int    // the current main process, or 0
	Group          string // the unit's cgroup, or ""
	// Files are the unit's own file and its drop-ins. Stale is true if some unit file has changed since systemd read it.
	Files []string
	Stale bool

	// Before has ExecStopPost and ExecStartPre, which run between a stop and the next start. After has ExecStartPost.
	Before, Start, After []Command
	// Dir is the working directory, or "" if it is the user's home.
	Dir string
	// Environment has assignments of the form NAME=VALUE. The files override them.
	Environment      []string
	EnvironmentFiles []Path
	// Paths are the other paths without which systemd does not start the service.
	Paths    []Path
	Requires []string

	User        string // "" for root
	Groups      []string
	DynamicUser bool
	// Kept has the directories that systemd makes, and gives back to the user if their top has another owner. Transient has those that
	// it removes at each stop, and Runtime has all that it makes under /run.
	Kept, Transient, Runtime []string
	Sandbox                  Sandbox

	MaxOpenFiles, MaxMemory uint64 // the largest value means no limit
}

// Command is a command of a unit. Variables such as $OPTIONS are not expanded.
type Command struct {
	Key, Program string   // Key is for example ExecStart
	Args         []string // begins with the program's name
	MayFail      bool
}

// Path is a path that a unit names.
type Path struct {
	Key, Path string
	Optional  bool
	Absent    bool // true if the path must not exist
}

// Sandbox has the parts of the file system that a unit closes to its processes.
type Sandbox struct{ Hidden, ReadOnly, Writable []string }

// Service reads the definition of a service. If the service does not exist, Loaded is false.
func (m *Manager) Service(ctx context.Context, name string) (s *Service, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		all, err := conn.GetAllPropertiesContext(ctx, name)
		if err != nil {
			return fmt.Errorf("read unit %s: %w", name, err)
		}
		s = readService(name, all)
		return nil
	})
	return s, err
}

func readService(name string, all map[string]any) *Service {
	texts := func(name string) []string { return property[[]string](all, name) }
	under := func(top, name string) (dirs []string) {
		for _, dir := range texts(name) {
			dirs = append(dirs, filepath.Join(top, dir))
		}
		return dirs
	}
	limit := func(name string) uint64 { return cmp.Or(property[uint64](all, name), math.MaxUint64) }
	state := property[string](all, "LoadState")
	s := &Service{Name: name, Loaded: state == "loaded", Masked: state == "masked", PID: int(property[uint32](all, "MainPID")),
		Group: property[string](all, "ControlGroup"), Stale: property[bool](all, "NeedDaemonReload"),
		Files:  append([]string{property[string](all, "FragmentPath")}, texts("DropInPaths")...),
		Before: commands(all, "ExecStopPost", "ExecStartPre"), Start: commands(all, "ExecStart"), After: commands(all, "ExecStartPost"),
		Environment: texts("Environment"), Paths: requiredPaths(all), Requires: slices.Concat(texts("Requires"), texts("BindsTo")),
		User: property[string](all, "User"), Groups: append(texts("SupplementaryGroups"), property[string](all, "Group")),
		DynamicUser: property[bool](all, "DynamicUser"), Runtime: under("/run", "RuntimeDirectory"),
		Kept:         slices.Concat(under("/var/lib", "StateDirectory"), under("/var/log", "LogsDirectory"), under("/var/cache", "CacheDirectory")),
		MaxOpenFiles: limit("LimitNOFILE"), MaxMemory: limit("MemoryMax")}
	if dir := strings.TrimLeft(property[string](all, "WorkingDirectory"), "!-"); dir != "~" {
		s.Dir = cmp.Or(dir, "/")
	}
	for _, file := range property[[][]any](all, "EnvironmentFiles") {
		s.EnvironmentFiles = append(s.EnvironmentFiles, Path{Key: "EnvironmentFile", Path: field[string](file, 0), Optional: field[bool](file, 1)})
	}
	if cmp.Or(property[string](all, "RuntimeDirectoryPreserve"), "no") == "no" {
		s.Transient = slices.Clone(s.Runtime)
	}
	if property[bool](all, "PrivateTmp") {
		s.Transient = append(s.Transient, "/tmp", "/var/tmp")
	}
	s.Sandbox = readSandbox(all)
	s.Sandbox.Writable = slices.Concat(s.Sandbox.Writable, s.Kept, s.Runtime, s.Transient)
	return s
}

func field[T any](row []any, at int) (value T) {
	if at < len(row) {
		value, _ = row[at].(T)
	}
	return value
}

func commands(all map[string]any, keys ...string) (found []Command) {
	for _, key := range keys {
		for _, c := range property[[][]any](all, key) {
			found = append(found, Command{key, field[string](c, 0), field[[]string](c, 1), field[bool](c, 2)})
		}
	}
	return found
}

func requiredPaths(all map[string]any) (paths []Path) {
	add := func(key, path string, absent bool) {
		path = strings.TrimPrefix(path, "+")
		if filepath.IsAbs(path) { // an optional path begins with a sign
			paths = append(paths, Path{Key: key, Path: path, Absent: absent})
		}
	}
	add("WorkingDirectory", property[string](all, "WorkingDirectory"), false)
	for _, key := range []string{"ReadWritePaths", "ReadOnlyPaths", "InaccessiblePaths"} {
		for _, path := range property[[]string](all, key) {
			add(key, path, false)
		}
	}
	for _, credential := range property[[][]any](all, "LoadCredential") {
		add("LoadCredential", field[string](credential, 1), false)
	}
	for _, c := range slices.Concat(property[[][]any](all, "Conditions"), property[[][]any](all, "Asserts")) {
		key, oneOfSeveral, negated := field[string](c, 0), field[bool](c, 1), field[bool](c, 2)
		if !oneOfSeveral && (strings.HasSuffix(key, "PathExists") || !negated && slices.Contains([]string{"PathIsDirectory", "FileNotEmpty", "FileIsExecutable"},
			strings.TrimPrefix(strings.TrimPrefix(key, "Condition"), "Assert"))) {
			add(key, field[string](c, 3), negated)
		}
	}
	return paths
}

func readSandbox(all map[string]any) Sandbox {
	paths := func(name string) (found []string) {
		for _, path := range property[[]string](all, name) {
			found = append(found, strings.TrimLeft(path, "-+"))
		}
		return found
	}
	s := Sandbox{Hidden: paths("InaccessiblePaths"), ReadOnly: paths("ReadOnlyPaths"), Writable: paths("ReadWritePaths")}
	for _, bind := range slices.Concat(property[[][]any](all, "BindPaths"), property[[][]any](all, "BindReadOnlyPaths")) {
		s.Writable = append(s.Writable, field[string](bind, 1))
	}
	switch homes := []string{"/home", "/root", "/run/user"}; property[string](all, "ProtectHome") {
	case "yes", "tmpfs":
		s.Hidden = append(s.Hidden, homes...)
	case "read-only":
		s.ReadOnly = append(s.ReadOnly, homes...)
	}
	s.ReadOnly = append(s.ReadOnly, map[string][]string{"yes": {"/usr", "/boot"}, "full": {"/usr", "/boot", "/etc"}, "strict": {"/"}}[property[string](all, "ProtectSystem")]...)
	s.Writable = append(s.Writable, "/dev", "/proc", "/sys")
	return s
}

// Idle returns the names of the loaded services that do not run.
func (m *Manager) Idle(ctx context.Context) (names []string, err error) {
	err = m.call(ctx, func(ctx context.Context, conn *dbus.Conn) error {
		listed, err := conn.ListUnitsByPatternsContext(ctx, []string{"inactive", "failed", "activating"}, []string{"*.service"})
		for _, unit := range listed {
			if unit.LoadState == "loaded" {
				names = append(names, unit.Name)
			}
		}
		return err
	})
	return names, err
}
