package unit

import (
	"cmp"
	"context"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/units"
)

// Service says how systemd will start a service the next time, according to the unit files that systemd has read.
type Service struct {
	Name   string
	PID    int    // the current main process, or 0
	Source string // the file from which a generator has made the unit, or ""
	Loaded bool
	Group  string // the unit's cgroup, or ""
	// Files are the unit's own file and its drop-ins. Stale is true if some unit file has changed since systemd read it.
	Files []string
	Stale bool

	// Before has ExecStopPost and ExecStartPre, which run between a stop and the next start. After has ExecStartPost.
	Before, Start, After, Stop []supervisor.Command
	// Dir is the working directory, or "" if it is the user's home.
	Dir string
	// Environment has assignments of the form NAME=VALUE. The files override them.
	Environment      []string
	EnvironmentFiles []supervisor.Path
	// Paths are the other paths without which systemd does not start the service.
	Paths    []supervisor.Path
	Requires []string

	User        string // "" for root
	Groups      []string
	DynamicUser bool
	// Kept has the directories that systemd makes, and gives back to the user if their top has another owner. Transient has those that
	// it removes at each stop, and Runtime has all that it makes under /run.
	Kept, Transient, Runtime []string
	Sandbox                  supervisor.Sandbox

	// Limits has the limits of resources by the names of their settings.
	Limits map[string]uint64
	Stays  supervisor.Ground
}

// Read reads the definition of a service. If the service does not exist, Loaded is false.
func Read(ctx context.Context, systemd *units.Manager, name string) (*Service, error) {
	all, err := systemd.Properties(ctx, name)
	if err != nil {
		return nil, err
	}
	return readService(name, all), nil
}

func readService(name string, all map[string]any) *Service {
	texts := func(name string) []string { return units.Property[[]string](all, name) }
	under := func(top, name string) (dirs []string) {
		for _, dir := range texts(name) {
			dirs = append(dirs, filepath.Join(top, dir))
		}
		return dirs
	}
	s := &Service{Name: name, Loaded: units.Property[string](all, "LoadState") == "loaded",
		PID: int(units.Property[uint32](all, "MainPID")), Source: units.Property[string](all, "SourcePath"), Stop: commands(all, "ExecStop"),
		Group: units.Property[string](all, "ControlGroup"), Stale: units.Property[bool](all, "NeedDaemonReload"),
		Files:  append([]string{units.Property[string](all, "FragmentPath")}, texts("DropInPaths")...),
		Before: commands(all, "ExecStopPost", "ExecStartPre"), Start: commands(all, "ExecStart"), After: commands(all, "ExecStartPost"),
		Environment: texts("Environment"), Paths: requiredPaths(all), Requires: slices.Concat(texts("Requires"), texts("BindsTo")),
		User: units.Property[string](all, "User"), Groups: append(texts("SupplementaryGroups"), units.Property[string](all, "Group")),
		DynamicUser: units.Property[bool](all, "DynamicUser"), Runtime: under("/run", "RuntimeDirectory"),
		Kept:   slices.Concat(under("/var/lib", "StateDirectory"), under("/var/log", "LogsDirectory"), under("/var/cache", "CacheDirectory")),
		Limits: map[string]uint64{}}
	for _, name := range []string{"LimitNOFILE", "MemoryMax", "TasksMax", "LimitAS", "LimitFSIZE"} {
		if limit := units.Property[uint64](all, name); limit != math.MaxUint64 {
			s.Limits[name] = limit
		}
	}
	if kind := units.Property[string](all, "Type"); kind == "forking" {
		s.Stays = supervisor.InBackground
	} else if kind != "oneshot" && !units.Property[bool](all, "RemainAfterExit") && units.Property[string](all, "ExitType") != "cgroup" &&
		units.Property[string](all, "KillMode") == "control-group" {
		s.Stays = supervisor.InForeground
	}
	if dir := strings.TrimLeft(units.Property[string](all, "WorkingDirectory"), "!-"); dir != "~" {
		s.Dir = cmp.Or(dir, "/")
	}
	for _, file := range units.Property[[][]any](all, "EnvironmentFiles") {
		s.EnvironmentFiles = append(s.EnvironmentFiles, supervisor.Path{Key: "EnvironmentFile", Path: units.Field[string](file, 0), Optional: units.Field[bool](file, 1), Settings: true})
	}
	if cmp.Or(units.Property[string](all, "RuntimeDirectoryPreserve"), "no") == "no" {
		s.Transient = slices.Clone(s.Runtime)
	}
	if units.Property[bool](all, "PrivateTmp") {
		s.Transient = append(s.Transient, "/tmp", "/var/tmp")
	}
	s.Sandbox = readSandbox(all)
	s.Sandbox.Writable = slices.Concat(s.Sandbox.Writable, s.Kept, s.Runtime, s.Transient)
	return s
}

var roles = map[string]supervisor.Role{"ExecStartPre": supervisor.Helps, "ExecStartPost": supervisor.Helps, "ExecStopPost": supervisor.CleansUp}

func commands(all map[string]any, keys ...string) (found []supervisor.Command) {
	for _, key := range keys {
		for _, c := range units.Property[[][]any](all, key) {
			found = append(found, supervisor.Command{Key: key, Program: units.Field[string](c, 0), Args: units.Field[[]string](c, 1), Role: roles[key], MayFail: units.Field[bool](c, 2)})
		}
	}
	return found
}

func requiredPaths(all map[string]any) (paths []supervisor.Path) {
	add := func(key, path string, absent bool) {
		path = strings.TrimPrefix(path, "+")
		if filepath.IsAbs(path) { // an optional path begins with a sign
			paths = append(paths, supervisor.Path{Key: key, Path: path, Absent: absent})
		}
	}
	add("WorkingDirectory", units.Property[string](all, "WorkingDirectory"), false)
	for _, key := range []string{"ReadWritePaths", "ReadOnlyPaths", "InaccessiblePaths"} {
		for _, path := range units.Property[[]string](all, key) {
			add(key, path, false)
		}
	}
	for _, credential := range units.Property[[][]any](all, "LoadCredential") {
		add("LoadCredential", units.Field[string](credential, 1), false)
	}
	for _, c := range slices.Concat(units.Property[[][]any](all, "Conditions"), units.Property[[][]any](all, "Asserts")) {
		key, oneOfSeveral, negated := units.Field[string](c, 0), units.Field[bool](c, 1), units.Field[bool](c, 2)
		if !oneOfSeveral && (strings.HasSuffix(key, "PathExists") || !negated && slices.Contains([]string{"PathIsDirectory", "FileNotEmpty", "FileIsExecutable"},
			strings.TrimPrefix(strings.TrimPrefix(key, "Condition"), "Assert"))) {
			add(key, units.Field[string](c, 3), negated)
		}
	}
	return paths
}

func readSandbox(all map[string]any) supervisor.Sandbox {
	paths := func(name string) (found []string) {
		for _, path := range units.Property[[]string](all, name) {
			found = append(found, strings.TrimLeft(path, "-+"))
		}
		return found
	}
	s := supervisor.Sandbox{Hidden: paths("InaccessiblePaths"), ReadOnly: paths("ReadOnlyPaths"), Writable: paths("ReadWritePaths"),
		NoCode: paths("NoExecPaths"), Code: paths("ExecPaths"),
		NoNetwork: units.Property[bool](all, "PrivateNetwork") && len(units.Property[[]string](all, "JoinsNamespaceOf")) == 0}
	families := units.Property[[]any](all, "RestrictAddressFamilies")
	for _, family := range []string{"AF_INET", "AF_INET6"} {
		if allows := units.Field[bool](families, 0); allows != slices.Contains(units.Field[[]string](families, 1), family) {
			s.Families = append(s.Families, family)
		}
	}
	var bound []string
	for _, bind := range slices.Concat(units.Property[[][]any](all, "BindPaths"), units.Property[[][]any](all, "BindReadOnlyPaths")) {
		bound = append(bound, units.Field[string](bind, 1))
	}
	s.Writable = append(s.Writable, bound...)
	switch homes := []string{"/home", "/root", "/run/user"}; units.Property[string](all, "ProtectHome") {
	case "yes":
		s.Hidden = append(s.Hidden, homes...)
	case "tmpfs":
		s.Hidden, s.Bound = append(s.Hidden, homes...), bound
	case "read-only":
		s.ReadOnly = append(s.ReadOnly, homes...)
	}
	s.ReadOnly = append(s.ReadOnly, map[string][]string{"yes": {"/usr", "/boot"}, "full": {"/usr", "/boot", "/etc"}, "strict": {"/"}}[units.Property[string](all, "ProtectSystem")]...)
	s.Writable = append(s.Writable, "/dev", "/proc", "/sys")
	return s
}
