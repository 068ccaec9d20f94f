package unit

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

const localUnits = "/etc/systemd/system"

// Definition implements supervisor.Supervisor.
func (s *Supervisor) Definition(ctx context.Context, pid int) (*supervisor.Definition, error) {
	service, err := Read(ctx, s.Systemd, s.Name)
	if err != nil || !machine.InGroup(pid, service.Group) {
		return nil, err
	}
	return s.Define(ctx, service), nil
}

// Define describes the next start of the service, whatever it contains.
func (s *Supervisor) Define(ctx context.Context, service *Service) *supervisor.Definition {
	system, local := machine.System(), localUnits+"/"+s.Name
	dropIns := system.Glob(local + ".d/[^.]*.conf")
	files := slices.Concat(service.Files, []string{local, local + ".d"}, dropIns) // from which systemd would read the unit at the next boot
	limited := system.ChangedNear(localUnits + ".control")                        // by systemctl set-property
	limit := func(name string) supervisor.Resource {
		return supervisor.Resource{Max: service.Limits[name], Setting: name, Changed: limited}
	}
	d := &supervisor.Definition{By: s, Name: s.Name, Loaded: service.Loaded, Before: service.Before, Start: service.Start, After: service.After,
		Launch: service.launch(), Paths: slices.Concat(service.EnvironmentFiles, service.Paths), User: service.User, Groups: service.Groups,
		DynamicUser: service.DynamicUser, Kept: service.Kept, Runtime: service.Runtime, Sandbox: service.Sandbox,
		MaxOpenFiles: limit("LimitNOFILE"), MaxMemory: limit("MemoryMax"), MaxTasks: limit("TasksMax"), MaxAddresses: limit("LimitAS"),
		MaxFileSize: limit("LimitFSIZE"), Stays: service.Stays,
		// systemd replaces the output of its generators at each daemon-reload.
		Watch: append(slices.Clip(files), localUnits+"/multi-user.target.wants", "/run/systemd/generator")}
	d.Sandbox.Advice = "open the path in a drop-in, for example with ReadWritePaths, and run systemctl daemon-reload"
	d.Sandbox.HiddenAdvice = "choose another path, or show this one with ProtectHome=no or InaccessiblePaths= in a drop-in, and run systemctl daemon-reload"
	d.Sandbox.CodeAdvice = "add its directory to ExecPaths in a drop-in, and run systemctl daemon-reload"
	for _, path := range files {
		d.Changed = later(d.Changed, system.Changed(path))
	}
	for _, file := range service.EnvironmentFiles {
		if !strings.HasPrefix(file.Path, "/run/") {
			d.Changed = later(d.Changed, system.ChangedNear(file.Path))
		}
	}
	d.MayHaveChanged = later(d.Changed, system.Changed(localUnits)) // a drop-in may have been removed together with its folder
	for _, dir := range service.Transient {
		d.Areas = append(d.Areas, supervisor.Area{Path: dir, Ends: supervisor.AtNextStart, Cause: s.String() + " removes its data whenever it stops", Advice: "move the data to a disk"})
	}
	d.Faults = s.missingUnits(ctx, service)
	// systemd does not notice a new folder of drop-ins.
	if service.Stale || slices.ContainsFunc(dropIns, func(path string) bool { return !slices.Contains(service.Files, path) }) {
		d.Stale = "run systemctl daemon-reload"
		if file := service.unreadFile(dropIns); file != "" {
			d.Faults = append(d.Faults, supervisor.Fault{Setting: "unit files", Cause: file + " has changed, and systemd reads that at the next boot",
				Advice: "check the change, and " + d.Stale, When: supervisor.AtBoot})
		}
	}
	return d
}

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }

// missingUnits finds the services that a service requires, and that have failed, or that systemd cannot load. Neither is certain to harm: a
// restart then fails before the stop, and the boot of systemd 252 starts the service all the same.
func (s *Supervisor) missingUnits(ctx context.Context, service *Service) (faults []supervisor.Fault) {
	for _, name := range service.Requires {
		if !strings.HasSuffix(name, ".service") {
			continue
		}
		if other, err := s.Systemd.Unit(ctx, name); err == nil && other.Loaded && other.Active == "failed" {
			faults = append(faults, supervisor.Fault{Setting: "Requires", When: supervisor.AtNextStart, Advice: "repair that unit, or remove the requirement",
				Cause: fmt.Sprintf("%s requires %s, which has failed", s, name)})
		} else if err == nil && !other.Loaded {
			state := "missing"
			if other.Masked {
				state = "masked"
			}
			faults = append(faults, supervisor.Fault{Setting: "Requires", When: supervisor.AtNextStart, Advice: "restore that unit, or remove the requirement",
				Cause: fmt.Sprintf("%s requires %s, which is %s", s, name, state)})
		}
	}
	return faults
}

// harmlessSetting matches the settings of a unit that cannot keep a server from starting.
var harmlessSetting = regexp.MustCompile(`^((Description|Documentation|After|Wants|Nice|OOMScoreAdjust|Restart|RestartSec|StartLimit\w+|Timeout\w*Sec)=|` +
	`(Limit(NOFILE|NPROC|MEMLOCK|CORE)|TasksMax)=(\d{4,}|infinity)$)`)

// unreadFile returns a file of a stale unit that systemd has not read since it was changed or removed, or "". Newer versions of systemd
// ask for a reload of all units after a change of any.
func (s *Service) unreadFile(dropIns []string) string {
	booted := machine.StartedExactly(1)
	if !s.Loaded || booted == nil {
		return ""
	}
	for _, path := range slices.Concat(s.Files, dropIns) {
		if machine.System().Missing(path) || machine.System().Changed(path).After(*booted) && s.mayAffectStart(path) {
			return path
		}
	}
	return ""
}

// mayAffectStart reports whether a unit's file has a setting that matters, and that systemd has not loaded. A file that cannot be read or
// parsed may have one.
func (s *Service) mayAffectStart(path string) bool {
	text, readable := machine.SystemFile(path)
	settings, err := machine.UnitSettings(text)
	return !readable || err != nil || slices.ContainsFunc(settings, func(setting string) bool { return !harmlessSetting.MatchString(setting) && !s.has(setting) })
}

// has reports whether a unit, as systemd has read it, is known to have a setting of its files.
func (s *Service) has(setting string) bool {
	key, value, _ := strings.Cut(setting, "=")
	value = strings.TrimLeft(value, " -+!")
	words := machine.SplitWords(value)
	lacks := func(list []string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(list, strings.TrimPrefix(word, "-")) })
	}
	switch key {
	case "User":
		return value == s.User
	case "Environment":
		return !lacks(s.Environment)
	case "Group", "SupplementaryGroups":
		return !lacks(s.Groups)
	case "ReadWritePaths":
		return !lacks(s.Sandbox.Writable)
	case "EnvironmentFile":
		return slices.ContainsFunc(s.EnvironmentFiles, func(p supervisor.Path) bool { return p.Path == value })
	}
	return slices.ContainsFunc(slices.Concat(s.Before, s.Start, s.After), func(c supervisor.Command) bool {
		return c.Key == key && (value == "" || slices.Equal(c.Args, words))
	})
}
