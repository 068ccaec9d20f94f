package container

import (
	"cmp"
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// This file judges the call with which a unit creates its container, and what any new container would be told about its data.

// addNeeds adds the files and secrets without which the engine creates no container.
func (j *judged) addNeeds(ctx context.Context) {
	o := j.by.order
	prepared := slices.ContainsFunc(j.by.Before, func(c supervisor.Command) bool { // that command may make what is missing
		orders := ordersIn(c.Args)
		return c.Role == supervisor.Helps && (len(orders) != 1 || orders[0].verb == "create" && orders[0].flag("--name") == "")
	})
	for _, path := range o.flags("--env-file") {
		j.d.Paths = append(j.d.Paths, supervisor.Path{Key: "--env-file", Path: path, Settings: true, Optional: prepared})
		if changed := machine.System().Changed(path); changed.After(j.d.Changed) {
			j.d.Changed = changed
		}
	}
	if j.Engine.name != machine.Podman { // Docker makes the source of a mount
		return
	}
	for _, volume := range o.flags("-v", "--volume") {
		if source, _, bound := strings.Cut(volume, ":"); bound && !j.c.mounts(source) {
			j.d.Paths = append(j.d.Paths, supervisor.Path{Key: "--volume", Path: source, Optional: prepared})
		}
	}
	for _, secret := range o.flags("--secret") {
		name, _, _ := strings.Cut(secret, ",")
		name = strings.TrimPrefix(name, "source=")
		if _, err := j.Engine.api.SecretInspect(ctx, name, client.SecretInspectOptions{}); errdefs.IsNotFound(err) && !strings.Contains(name, "=") {
			j.fault(supervisor.AtNextStart, "secret", "its secret "+name+" does not exist", "create it with podman secret create").Certain = !prepared
		}
	}
}

func (c *container) mounts(source string) bool {
	return slices.ContainsFunc(c.Mounts, func(m api.MountPoint) bool { return m.Source == filepath.Clean(source) })
}

// compareUnit notes whether an edited unit gives the next container another command or environment, and returns its image, or "".
func (j *judged) compareUnit(ctx context.Context) string {
	o := j.by.order
	name, command := imageIn(o, j.c.Config.Image)
	if !j.d.Changed.After(j.c.created()) {
		return name
	}
	var lines []string
	for _, path := range o.flags("--env-file") {
		text, _ := machine.SystemFile(path) // addNeeds reports a missing file
		lines = append(lines, strings.Split(text, "\n")...)
	}
	env, running, differs := map[string]string{}, variables(j.c.Config.Env), name == ""
	for _, line := range append(lines, o.flags("-e", "--env")...) {
		key, value, assigns := strings.Cut(strings.TrimSpace(line), "=")
		if !assigns { // the unit passes its own variable on
			value = cmp.Or(j.by.Variables()[key], running[key])
		}
		if !strings.HasPrefix(key, "#") {
			env[key] = value
		}
	}
	for key, value := range env {
		differs = differs || value != running[key]
	}
	if name != "" {
		command = j.addMoves(ctx, j.Unit.String()+" now gives", command, env)
	}
	if differs || len(j.d.Container.Moved) > 0 || !slices.Equal(command, j.c.Config.Cmd) && (o.flag("--entrypoint") == "" || len(j.c.Config.Cmd) > 0) {
		j.d.Container.Redefined = true
		j.d.Doubts = append(j.d.Doubts, "what the entrypoint makes of the changed command or environment in "+j.Unit.String())
	}
	return name
}

// addMoves finds the variables and flags that name a path, and would name another in the next container. It returns that container's
// command. The image fills in what the definition leaves out.
func (j *judged) addMoves(ctx context.Context, nowGives string, command []string, env map[string]string) []string {
	next := map[string]string{}
	if image, err := j.Engine.api.ImageInspect(ctx, j.c.Image); err == nil && image.Config != nil {
		next = variables(image.Config.Env)
		if len(command) == 0 {
			command = image.Config.Cmd
		}
	}
	maps.Copy(next, env)
	maps.Copy(next, flagValues(command))
	now := variables(j.c.Config.Env)
	maps.Copy(now, flagValues(j.c.Config.Cmd))
	j.d.Container.NewFlags = flagValues(command)
	maps.DeleteFunc(j.d.Container.NewFlags, func(name, value string) bool { return now[name] == value })
	for _, name := range slices.Sorted(maps.Keys(now)) {
		if path := filepath.Clean(now[name]); filepath.IsAbs(path) && next[name] != "" && filepath.Clean(next[name]) != path {
			j.d.Container.Moved = append(j.d.Container.Moved, supervisor.Area{Path: path, Ends: j.creation, Moved: true,
				Cause: nowGives + " " + name + " another path than that of its data", Advice: "undo that, or move the data there while the server is stopped"})
		}
	}
	return command
}

// flagValues returns what follows each flag of a command line.
func flagValues(command []string) map[string]string {
	values, words := map[string]string{}, slices.Concat(calls(command, nil)...)
	for i, word := range words {
		if name, value, joined := strings.Cut(word, "="); strings.HasPrefix(word, "-") && joined {
			values[name] = value
		} else if strings.HasPrefix(word, "-") && i+1 < len(words) {
			values[name] = words[i+1]
		}
	}
	return values
}
