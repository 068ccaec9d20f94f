package container

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
)

// The labels that Compose gives to its containers.
const (
	labelProject   = "com.docker.compose.project"
	labelService   = "com.docker.compose.service"
	labelFiles     = labelProject + ".config_files"
	labelDirectory = labelProject + ".working_dir"
	labelEnvFiles  = labelProject + ".environment_file"
)

// Describe returns the block of the agent's file for this container, with what its labels say of Compose.
func (s *Supervisor) Describe(ctx context.Context) (config.Container, error) {
	c, err := s.existing(ctx)
	if err != nil {
		return s.File, err
	}
	block, labels := s.File, c.Config.Labels
	paths := func(label string) (all []string) {
		for path := range strings.FieldsFuncSeq(labels[label], func(r rune) bool { return r == ',' }) {
			if !filepath.IsAbs(path) {
				path = filepath.Join(labels[labelDirectory], path)
			}
			all = append(all, path)
		}
		return all
	}
	// A tool that runs Compose in a container of its own leaves paths that the machine lacks.
	composes := s.Unit == nil || cmp.Or(s.starter(ctx, c), &starter{}).order.compose
	if files := paths(labelFiles); composes && labels[labelService] != "" && files != nil && !slices.ContainsFunc(files, machine.System().Missing) {
		block.Project, block.Service, block.Files, block.EnvFiles = labels[labelProject], labels[labelService], files, paths(labelEnvFiles)
		if labels[labelDirectory] != filepath.Dir(files[0]) {
			block.Directory = labels[labelDirectory]
		}
	}
	return block, nil
}

func (s *Supervisor) directory() string {
	return cmp.Or(s.File.Directory, filepath.Dir(s.File.Files[0]))
}

func (s *Supervisor) envFiles() []string {
	if len(s.File.EnvFiles) > 0 {
		return s.File.EnvFiles
	}
	return []string{filepath.Join(s.directory(), ".env")}
}

// composePlaces are where Docker looks for its plugin.
var composePlaces = []string{"/usr/local/lib/docker/cli-plugins", "/usr/local/libexec/docker/cli-plugins", "/usr/lib/docker/cli-plugins", "/usr/libexec/docker/cli-plugins"}

// compose runs Compose on the project, without the agent's environment. It returns what Compose has printed, which may quote the files.
func (s *Supervisor) compose(ctx context.Context, args ...string) (out, messages []byte, err error) {
	socket, err := s.Engine.socket(ctx)
	if err != nil {
		return nil, nil, err
	}
	if err := s.refuseOtherWriters(socket); err != nil {
		return nil, nil, err
	}
	program := "docker-compose"
	if at := slices.IndexFunc(composePlaces, func(dir string) bool { return !machine.System().Missing(filepath.Join(dir, program)) }); at >= 0 {
		program = filepath.Join(composePlaces[at], program)
	}
	all := []string{"--ansi=never", "--project-name=" + s.File.Project, "--project-directory=" + s.directory()}
	for _, path := range s.File.Files {
		all = append(all, "--file="+path)
	}
	for _, path := range s.File.EnvFiles {
		all = append(all, "--env-file="+path)
	}
	var stdout, stderr bytes.Buffer
	command := exec.CommandContext(ctx, program, append(all, args...)...)
	command.Dir, command.Stdout, command.Stderr = "/", &stdout, &stderr
	command.Env = []string{"PATH=" + os.Getenv("PATH"), "DOCKER_CONFIG=" + dockerConfig, "DOCKER_HOST=unix://" + socket}
	if err := s.Engine.run(command); errors.Is(err, exec.ErrNotFound) {
		return nil, nil, reason.Text("Docker Compose is not installed").Advise("install version 2 or later")
	} else if err != nil {
		return nil, stderr.Bytes(), reason.Errorf("compose %s has failed (%w)", args[0], err).Advise("to see why, run docker compose %s in %s", args[0], s.directory())
	}
	return stdout.Bytes(), stderr.Bytes(), nil
}

// service is a service as Compose would create it.
type service struct {
	Image               string
	Build               any
	User                string
	Command, Entrypoint []string
	Environment         map[string]*string
	Volumes             []struct{ Type, Source, Target string }
	// volumeNames has the engine's name for each volume of the project.
	volumeNames map[string]string
}

var (
	unsetVariable = regexp.MustCompile(`The \\?"(\w+)\\?" variable is not set|required variable (\w+) is missing`)
	usedVariable  = regexp.MustCompile(`\$\$|\$\{?(\w+)`)
)

// readService asks Compose for the container's service. It fails if the result would depend on the user's shell.
func (s *Supervisor) readService(ctx context.Context, c *container) (*service, error) {
	unset := func(name string) error {
		return reason.Errorf("the Compose files use the variable %s, which the agent does not have", name).Advise("set it in %s", s.envFiles()[0])
	}
	out, messages, err := s.compose(ctx, "config", "--format=json", s.File.Service)
	if found := unsetVariable.FindSubmatch(messages); found != nil {
		return nil, unset(string(found[1]) + string(found[2]))
	} else if err != nil {
		return nil, err
	}
	var project struct {
		Services map[string]*service
		Volumes  map[string]struct{ Name string }
	}
	// Compose doubles each $, so that it could read its output again.
	if json.Unmarshal(bytes.ReplaceAll(out, []byte("$$"), []byte("$")), &project) != nil || project.Services[s.File.Service] == nil {
		return nil, fmt.Errorf("the Compose files have no service %s", s.File.Service)
	}
	found := project.Services[s.File.Service]
	found.Image, found.volumeNames = cmp.Or(found.Image, s.File.Project+"-"+s.File.Service), map[string]string{}
	for key, volume := range project.Volumes {
		found.volumeNames[key] = volume.Name
	}
	if c == nil {
		return found, nil
	}
	running := variables(c.Config.Env)
	for _, name := range slices.Sorted(maps.Keys(found.Environment)) {
		if found.Environment[name] == nil && running[name] != "" { // it is passed on from the shell
			return nil, unset(name)
		}
	}
	if name := s.fromShell(ctx, found, c); name != "" {
		return nil, unset(name)
	}
	return found, nil
}

// fromShell returns a variable with a default that the user's shell seems to have set, or "". Such a variable is in a setting that differs
// from the container's, and no file sets it.
func (s *Supervisor) fromShell(ctx context.Context, now *service, c *container) string {
	command, env := now.differences(c)
	if !command && len(env) == 0 {
		return ""
	}
	out, _, _ := s.compose(ctx, "config", "--format=json", "--no-interpolate", s.File.Service) // an error leaves no variables
	var project struct {
		Services map[string]struct{ Command, Entrypoint, Environment any }
	}
	_ = json.Unmarshal(out, &project)
	raw, texts := project.Services[s.File.Service], []string{}
	if command {
		texts = append(texts, fmt.Sprint(raw.Command, raw.Entrypoint))
	}
	for _, name := range env {
		switch entries := raw.Environment.(type) {
		case map[string]any:
			texts = append(texts, fmt.Sprint(entries[name]))
		case []any:
			for _, entry := range entries {
				if text, found := strings.CutPrefix(fmt.Sprint(entry), name+"="); found {
					texts = append(texts, text)
				}
			}
		}
	}
	var set string
	for _, path := range s.envFiles() {
		text, _ := machine.SystemFile(path)
		set += "\n" + text
	}
	for _, found := range usedVariable.FindAllStringSubmatch(strings.Join(texts, " "), -1) {
		if found[1] != "" && !regexp.MustCompile(`(?m)^\W*(export\s+)?`+found[1]+`\s*[=:]`).MatchString(set) {
			return found[1]
		}
	}
	return ""
}

// differences reports whether the service has another command line than the container, and names the variables that differ.
func (s *service) differences(c *container) (command bool, env []string) {
	running := variables(c.Config.Env)
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		if value := s.Environment[name]; value != nil && *value != running[name] {
			env = append(env, name)
		}
	}
	return s.Command != nil && !slices.Equal(s.Command, c.Config.Cmd) || s.Entrypoint != nil && !slices.Equal(s.Entrypoint, c.Config.Entrypoint), env
}

// sourceAt returns the volume or the path that the service mounts at a target, or "".
func (s *service) sourceAt(target string) string {
	for _, v := range s.Volumes {
		if filepath.Clean(v.Target) == target && v.Type == string(mount.TypeVolume) {
			return s.volumeNames[v.Source]
		} else if filepath.Clean(v.Target) == target {
			return cmp.Or(v.Source, v.Type)
		}
	}
	return ""
}

// addCompose compares the container with its service, and returns the image that the service names, or "".
func (j *judged) addCompose(ctx context.Context) string {
	j.d.Watch = slices.Concat(j.d.Watch, j.File.Files, j.envFiles())
	now, err := j.readService(ctx, j.c)
	if err != nil {
		why := reason.Of(err).Value().Parts()
		j.d.Container.NoNewImage = &supervisor.Fault{Cause: why.Cause, Advice: why.Advice}
		j.d.Doubts = append(j.d.Doubts, "its Compose files, because "+why.Cause)
		return ""
	}
	var changed []string
	if j.creation == supervisor.AtCreation && now.Image != j.c.Config.Image && !sameName(now.Image, j.c.Config.Image) {
		j.fault(supervisor.AtCreation, supervisor.ImageSetting, "its Compose files now name the image "+now.Image+", which a restart does not apply", "to move to that image, run builtin.upgrade")
	}
	command, env := now.differences(j.c)
	if command {
		changed = append(changed, "its command")
	}
	if now.User != "" && now.User != j.c.Config.User {
		changed = append(changed, "its user")
	}
	changed = append(changed, env...)
	given := map[string]string{}
	for name, value := range now.Environment {
		given[name] = *cmp.Or(value, new(""))
	}
	j.addMoves(ctx, "its Compose files now give", now.Command, given)
	if len(changed) == 0 && len(j.d.Container.Moved) > 0 {
		changed = append(changed, "a path")
	}
	for i, area := range j.d.Areas {
		at := slices.IndexFunc(j.c.Mounts, func(m api.MountPoint) bool { return m.Destination == area.Path })
		if at < 0 || area.Source == "" {
			continue
		}
		if m, next := j.c.Mounts[at], now.sourceAt(area.Path); next != cmp.Or(m.Name, m.Source) && (next != "" || !isAnonymous(m)) && !strings.HasPrefix(area.Path, "/run/secrets/") {
			j.d.Areas[i] = supervisor.Area{Path: area.Path, Source: area.Source, Ends: j.creation, Moved: true,
				Cause: "its Compose files no longer mount the volume with its data", Advice: "mount that volume again, or move the data while the server is stopped"}
			changed = append(changed, "its mount at "+area.Path)
		}
	}
	if len(changed) > 0 && j.creation == supervisor.AtNextStart {
		j.d.Container.Redefined = true
		j.d.Doubts = append(j.d.Doubts, "the effect of what its Compose files now say about "+machine.Some(changed))
	} else if len(changed) > 0 {
		j.fault(supervisor.AtCreation, "compose", "its Compose files now say something else about "+machine.Some(changed)+`; a restart does not apply that, but an upgrade or "compose up" does`,
			"check that change, because the agent does not predict its effect")
	}
	return now.Image
}
