package container

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// A container has two next starts: the one that a restart causes, and its next creation, which a new image or a changed definition brings.
// Under a unit that creates the container, they are the same.

// judged is a container whose next starts are being described.
type judged struct {
	*Supervisor
	c  *container
	by *starter // nil without a unit
	d  *supervisor.Definition
	// creation is AtNextStart if a restart may create a new container, and otherwise AtCreation.
	creation supervisor.When
}

// Definition implements supervisor.Supervisor.
func (s *Supervisor) Definition(ctx context.Context, pid int) (*supervisor.Definition, error) {
	if machine.ContainerOf(pid).Engine != s.Engine.name {
		return nil, nil
	}
	c, err := s.inspect(ctx)
	if !c.has(pid) {
		return nil, err
	}
	j := &judged{Supervisor: s, c: c, by: s.starter(ctx, c), creation: supervisor.AtCreation}
	env := variables(c.Config.Env)
	j.d = &supervisor.Definition{By: s, Name: c.Name, Loaded: true, User: c.Config.User,
		MaxMemory: supervisor.Resource{Max: uint64(max(c.HostConfig.Memory, 0)), Setting: "its memory limit"},
		Container: &supervisor.Container{Env: env, Dir: cmp.Or(c.Config.WorkingDir, "/"),
			Args:     serverArguments(c.Config.Entrypoint, c.Config.Cmd, env, machine.Name(pid)),
			Prepares: filepath.Base(c.Path) != machine.Name(pid) && slices.Contains([]string{"", "0", "root"}, strings.Split(c.Config.User, ":")[0])}}
	if j.by != nil && j.by.verb == creates || s.Command != nil && !keepsContainer(s.Command) && !j.restartsItsUnit() {
		j.creation = supervisor.AtNextStart
	}
	if j.by != nil {
		j.addUnit(ctx)
	}
	j.addAreas()
	next := c.Config.Image
	if s.File.Service != "" {
		next = cmp.Or(j.addCompose(ctx), next)
	} else if j.by != nil && j.by.verb == creates && !j.by.order.compose {
		next = cmp.Or(j.compareUnit(ctx), next)
	}
	if s.File.Service == "" && (j.by == nil || j.by.verb != creates) {
		j.d.Container.NoNewImage = s.undefined()
	}
	j.addImage(ctx, next)
	j.addProjectUnit(ctx)
	return j.d, nil
}

// addProjectUnit says what a unit that brings up the whole Compose project does to the container at a boot.
func (j *judged) addProjectUnit(ctx context.Context) {
	if j.by != nil || j.c.Config.Labels[labelService] == "" {
		return
	}
	by, c := j.Engine.findUnit(ctx, j.c), j.d.Container
	switch {
	case by == nil || by.verb != brings:
		return
	case by.removes:
		c.Boot, c.BootCause = supervisor.AtRemoval, "unit "+by.Name+` runs "compose down" at each reboot`
	case c.Image != nil || slices.ContainsFunc(j.d.Faults, func(f supervisor.Fault) bool { return f.When == supervisor.AtCreation }):
		c.Boot, c.BootCause = supervisor.AtCreation, "unit "+by.Name+` runs "compose up" at each boot`
	}
	j.d.Watch = append(j.d.Watch, by.Files...)
}

// restartsItsUnit reports whether the user's command names the unit, which then decides what happens to the container.
func (j *judged) restartsItsUnit() bool {
	return j.by != nil && strings.Contains(strings.Join(j.Command, " "), strings.TrimSuffix(j.by.Name, ".service"))
}

func (j *judged) fault(when supervisor.When, setting, cause, advice string) *supervisor.Fault {
	j.d.Faults = append(j.d.Faults, supervisor.Fault{Setting: setting, Cause: cause, Advice: advice, When: when})
	return &j.d.Faults[len(j.d.Faults)-1]
}

// addUnit adds what systemd needs for the unit, and when that has changed.
func (j *judged) addUnit(ctx context.Context) {
	u, d := j.Unit.Define(ctx, j.by.Service), j.d
	d.Watch, d.Paths, d.Faults = u.Watch, u.Paths, u.Faults
	if j.by.verb != creates {
		return
	}
	d.Changed = u.Changed
	if quadlet := j.by.Source; quadlet != "" { // each daemon-reload writes the unit anew
		d.Changed, d.Watch = machine.System().ChangedNear(quadlet), append(d.Watch, quadlet)
		if d.Changed.After(machine.System().Changed(j.by.Files[0])) {
			j.fault(supervisor.AtBoot, "unit files", quadlet+" has changed, and systemd reads that at the next boot", "check the change, and run systemctl daemon-reload")
		}
	}
	j.addNeeds(ctx)
	d.MayHaveChanged = d.Changed
}

var anonymous = regexp.MustCompile(`^[0-9a-f]{64}$`)

func isAnonymous(m api.MountPoint) bool {
	return m.Type == mount.TypeVolume && anonymous.MatchString(m.Name)
}

// addAreas says which paths of the container the next starts find again.
func (j *judged) addAreas() {
	const toVolume = "move the data to a named volume while the server is stopped"
	deletes := "a new image or \"compose down\" deletes it"
	switch {
	case j.creation == supervisor.AtNextStart && j.by != nil && j.Command == nil:
		deletes = j.Unit.String() + " creates a new container at each start"
	case j.creation == supervisor.AtNextStart:
		deletes = "its restart command may create a new container"
	case j.c.Config.Labels[labelService] == "":
		deletes = "a new container would not have it"
	}
	areas := []supervisor.Area{{Path: "/", Ends: j.creation, Cause: "its data is on no volume: " + deletes, Advice: toVolume}}
	inMemory := supervisor.Area{Ends: supervisor.AtNextStart, Cause: "its data is on a tmpfs, which each stop empties", Advice: toVolume}
	for _, m := range j.c.Mounts {
		area := supervisor.Area{Source: m.Source}
		switch {
		case m.Type == mount.TypeTmpfs:
			area = inMemory
		case isAnonymous(m) && j.c.Config.Labels[labelService] != "" && (j.creation == supervisor.AtCreation || !j.removes()):
			area.Ends, area.Cause, area.Advice = supervisor.AtRemoval, "its data is on an anonymous volume, which it does not get back after \"compose down\"", toVolume
		case isAnonymous(m):
			area.Ends, area.Cause, area.Advice = j.creation, "its data is on an anonymous volume: "+deletes, toVolume
		case j.dropsMount(m):
			area.Ends, area.Cause, area.Advice = supervisor.AtNextStart, j.Unit.String()+" no longer mounts the volume with its data", "mount that volume again"
		}
		area.Path = m.Destination
		areas = append(areas, area)
		j.checkSource(m)
	}
	for inMemory.Path = range j.c.HostConfig.Tmpfs {
		areas = append(areas, inMemory)
	}
	j.d.Areas = areas
}

// removes reports whether the restart may remove the container before Compose creates it again.
func (j *judged) removes() bool {
	orders := ordersIn(j.Command)
	return len(orders) == 0 || slices.ContainsFunc(orders, order.removes)
}

// dropsMount reports whether the unit has been changed to create the container without a mount.
func (j *judged) dropsMount(m api.MountPoint) bool {
	if j.by == nil || j.by.verb != creates || j.by.order.verb == "" || j.by.order.compose || !j.d.Changed.After(j.c.created()) || j.by.order.flag("--volumes-from", "--pod") != "" {
		return false
	}
	return !slices.ContainsFunc(j.by.order.args, func(arg string) bool {
		parts := strings.FieldsFunc(arg, func(r rune) bool { return strings.ContainsRune(":,=", r) })
		names := func(path string) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return filepath.Clean(part) == path })
		}
		return names(m.Destination) && names(cmp.Or(m.Name, m.Source))
	})
}

// checkSource finds a mount whose source is gone.
func (j *judged) checkSource(m api.MountPoint) {
	if m.Type != mount.TypeBind || !machine.System().Missing(m.Source) {
		return
	}
	// For a source that -v has named, Docker makes a directory, and can mount that only on a directory.
	info, err := os.Stat(fmt.Sprintf("/proc/%d/root%s", j.c.State.Pid, m.Destination))
	makes := j.Engine.name == machine.Docker && (err != nil || info.IsDir()) &&
		!slices.ContainsFunc(j.c.HostConfig.Mounts, func(own mount.Mount) bool { return own.Target == m.Destination })
	if j.dropsMount(m) {
		return
	}
	f := j.fault(supervisor.AtNextStart, "mounts", "the source of its mount at "+m.Destination+" is gone", "restore that source")
	f.Certain, f.Detail = !makes, m.Source+" is missing."
	if makes {
		f.Cause += ", and Docker would mount an empty directory there"
	}
}

// addImage compares the container's image with the one that the definition names. That is a local image, unless the unit pulls it.
func (j *judged) addImage(ctx context.Context, name string) {
	next, err := j.Engine.image(ctx, name)
	if j.by != nil && j.by.verb == creates && j.by.pulls {
		if pulled, err := j.Engine.inRegistry(ctx, name, next); err != nil {
			j.d.Doubts = append(j.d.Doubts, "which image the next start runs, because "+j.Unit.String()+" pulls it, and the registry does not say")
		} else {
			next = pulled
		}
	}
	if err == nil && next != nil && next.ID == j.c.Image {
		return
	}
	now, failed := j.runningImage(ctx, j.c)
	switch {
	case cmp.Or(err, failed) != nil:
		j.d.Doubts = append(j.d.Doubts, "its image, because "+cmp.Or(err, failed).Error())
	case next != nil:
		j.d.Container.Image = &supervisor.ImageChange{Now: now, Next: *next, When: j.creation}
	case j.creation == supervisor.AtNextStart:
		j.d.Container.Image = &supervisor.ImageChange{Now: now, Next: supervisor.Image{Name: name, Facts: map[string]string{tagFact: tagOf(name)}}, When: j.creation}
	}
}
