package container

import (
	"archive/tar"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	api "github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/agent/supervisor/unit"
)

// This file moves a container to the image that its definition names. It never edits a definition.

// keptTag keeps the image from before the last upgrade from being pruned.
const keptTag = "replicante-previous"

const tagFact = supervisor.TagFact

func tagOf(name string) string {
	if parsed, err := reference.ParseNormalizedNamed(name); err == nil {
		if tagged, is := parsed.(reference.Tagged); is {
			return tagged.Tag()
		}
	}
	return ""
}

// repositoryOf returns the full name of an image without its tag, or "".
func repositoryOf(name string) string {
	if parsed, err := reference.ParseNormalizedNamed(name); err == nil {
		return parsed.Name()
	}
	return ""
}

// sameName reports whether two names of an image differ only by what is implied.
func sameName(a, b string) bool {
	return repositoryOf(a) == repositoryOf(b) && cmp.Or(tagOf(a), "latest") == cmp.Or(tagOf(b), "latest")
}

// image returns a local image, or nil.
func (e *Engine) image(ctx context.Context, name string) (*supervisor.Image, error) {
	found, err := e.api.ImageInspect(ctx, name)
	if errdefs.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, e.failed(err)
	}
	image := &supervisor.Image{Name: name, ID: found.ID, Facts: map[string]string{tagFact: tagOf(name)}}
	if found.Config != nil {
		image.Facts = factsOf(name, &found.Config.ImageConfig)
	}
	for _, pinned := range found.RepoDigests {
		if repository, digest, _ := strings.Cut(pinned, "@"); repositoryOf(repository) == repositoryOf(name) {
			image.Digest = digest
		}
	}
	return image, nil
}

func factsOf(name string, settings *ocispec.ImageConfig) map[string]string {
	facts := variables(settings.Env)
	maps.Copy(facts, settings.Labels)
	facts[tagFact] = tagOf(name)
	return facts
}

func (s *Supervisor) runningImage(ctx context.Context, c *container) (supervisor.Image, error) {
	image, err := s.Engine.image(ctx, c.Image)
	if image == nil {
		return supervisor.Image{Name: c.Config.Image, ID: c.Image}, err
	}
	image.Name, image.Facts[tagFact] = c.Config.Image, tagOf(c.Config.Image)
	return *image, nil
}

// imageIn returns the word of an order that names an image like another, or "", and the words after it.
func imageIn(o order, like string) (name string, command []string) {
	base := func(name string) string { return filepath.Base(repositoryOf(name)) }
	for i, arg := range o.args {
		afterFlag := i > 0 && slices.Contains([]string{"--name", "--hostname", "-h", "--network", "--net", "--network-alias", "--user", "-u", "--pod"}, o.args[i-1])
		if repositoryOf(arg) != "" && base(arg) == base(like) && !afterFlag {
			return arg, o.args[i+1:]
		}
	}
	return "", nil
}

// imageInFiles returns the image that the files of a unit name, even if systemd has not read them yet, or "".
func imageInFiles(service *unit.Service, like string) (name string) {
	paths := service.Files
	if service.Source != "" {
		paths = append([]string{service.Source}, machine.System().Glob(service.Source+".d/*.conf")...)
	}
	for _, path := range paths {
		text, _ := machine.SystemFile(path)
		settings, _ := machine.UnitSettings(text) // a file with an error names nothing
		for _, setting := range settings {
			switch key, value, _ := strings.Cut(setting, "="); {
			case key == "Image" && repositoryOf(value) != "" && !strings.HasSuffix(value, ".image") && !strings.HasSuffix(value, ".build"):
				name = value
			case key == "ExecStart" || key == "ExecStartPre":
				for _, o := range ordersIn(unit.Expand(machine.SplitWords(strings.TrimLeft(value, "-+!")), service.Variables())) {
					if found, _ := imageIn(o, like); found != "" && (o.verb == "run" || o.verb == "create") {
						name = found
					}
				}
			}
		}
	}
	return name
}

// Images implements supervisor.Imager.
func (s *Supervisor) Images(ctx context.Context, last string) (now supervisor.Image, wanted string, err error) {
	c, err := s.inspect(ctx)
	if err != nil {
		return now, "", err
	}
	if c != nil {
		if now, err = s.runningImage(ctx, c); err != nil {
			return now, "", err
		}
	}
	switch {
	case s.Unit == nil && s.File.Service == "", s.Unit != nil && c != nil && cmp.Or(s.starter(ctx, c), &starter{verb: attaches}).verb != creates:
		return now, "", reason.Text(s.undefined().Cause).Advise("%s", s.undefined().Advice)
	case s.File.Service != "":
		found, err := s.readService(ctx, c)
		if err != nil {
			return now, "", err
		}
		return now, found.Image, s.checkScale(ctx)
	}
	service, err := unit.Read(ctx, s.Engine.systemd, s.Unit.Name)
	if err != nil {
		return now, "", err
	}
	wanted = imageInFiles(service, cmp.Or(now.Name, last))
	if wanted == "" {
		return now, "", reason.Errorf("the agent does not find the name of the image in %s", s.Unit).Advise("write it there, or name a command in replace.upgrade")
	}
	return now, wanted, nil
}

func (s *Supervisor) undefined() *supervisor.Fault {
	return &supervisor.Fault{Cause: "nothing says how to create " + s.String() + " again, so it cannot get a new image",
		Advice: "run it under Compose or a unit that creates it, or name a command in replace.upgrade"}
}

// checkScale refuses a service with several containers, because Compose would replace them all at once.
func (s *Supervisor) checkScale(ctx context.Context) error {
	filters := client.Filters{}.Add("label", labelProject+"="+s.File.Project, labelService+"="+s.File.Service, "com.docker.compose.oneoff=False")
	listed, err := s.Engine.api.ContainerList(ctx, client.ContainerListOptions{Filters: filters})
	if len(listed.Items) > 1 {
		return reason.Errorf("the service %s has %d containers, and Compose would replace them all at once", s.File.Service, len(listed.Items)).
			Advise("give each server a service of its own")
	}
	return s.Engine.failed(err)
}

// Pull implements supervisor.Imager.
func (s *Supervisor) Pull(ctx context.Context, name string) (supervisor.Image, error) {
	e := s.Engine
	local, err := e.image(ctx, name)
	if err != nil {
		return supervisor.Image{}, err
	}
	digest, login, err := e.resolve(ctx, name)
	switch {
	case err != nil && local != nil && (local.Digest == "" || tagOf(name) == keptTag || errors.Is(err, errNotInRegistry)): // it was built or loaded here
		local.Digest = ""
		return *local, nil
	case err != nil:
		return supervisor.Image{}, fmt.Errorf("ask the registry for %s: %w", name, err)
	}
	pinned := repositoryOf(name) + "@" + digest
	image, err := e.image(ctx, pinned)
	if image == nil && err == nil {
		var progress client.ImagePullResponse
		if progress, err = e.api.ImagePull(ctx, pinned, client.ImagePullOptions{RegistryAuth: login}); err == nil {
			err = progress.Wait(ctx)
		}
		if err != nil {
			return supervisor.Image{}, fmt.Errorf("pull %s: %w", name, e.failed(err))
		}
		image, err = e.image(ctx, pinned)
	}
	if image == nil {
		return supervisor.Image{}, cmp.Or(err, fmt.Errorf("%s has not stored the image %s", e, pinned))
	}
	image.Name, image.Digest, image.Facts[tagFact] = name, digest, tagOf(name)
	return *image, nil
}

// ReadFile implements supervisor.Imager. The engine shows the files of an image only in a container, which is never started.
func (s *Supervisor) ReadFile(ctx context.Context, image supervisor.Image, path string, to io.Writer) error {
	e := s.Engine
	made, err := e.api.ContainerCreate(ctx, client.ContainerCreateOptions{Config: &api.Config{Image: image.ID, Entrypoint: []string{"/nonexistent"}},
		HostConfig: &api.HostConfig{NetworkMode: "none"}})
	if err != nil {
		return e.failed(err)
	}
	defer func() {
		_, _ = e.api.ContainerRemove(context.WithoutCancel(ctx), made.ID, client.ContainerRemoveOptions{RemoveVolumes: true}) // a leftover never runs
	}()
	copied, err := e.api.CopyFromContainer(ctx, made.ID, client.CopyFromContainerOptions{SourcePath: path})
	if err != nil {
		return e.failed(err)
	}
	defer copied.Content.Close()
	archive := tar.NewReader(copied.Content)
	if _, err = archive.Next(); err == nil {
		_, err = io.Copy(to, archive)
	}
	return err
}

// Reload implements supervisor.Imager.
func (s *Supervisor) Reload(ctx context.Context) error {
	if s.Unit == nil {
		return nil
	}
	return s.Engine.systemd.Reload(ctx)
}

// Replace implements supervisor.Imager.
func (s *Supervisor) Replace(ctx context.Context, o supervisor.Order, now, next supervisor.Image) (kept string, err error) {
	e := s.Engine
	if repository := repositoryOf(now.Name); repository != "" && now.ID != next.ID && tagOf(next.Name) != keptTag {
		parsed, _ := reference.ParseNormalizedNamed(repository) // it has just been parsed
		kept = reference.FamiliarName(parsed) + ":" + keptTag
		if _, err := e.api.ImageTag(ctx, client.ImageTagOptions{Source: now.ID, Target: repository + ":" + keptTag}); err != nil {
			return "", fmt.Errorf("keep the old image: %w", e.failed(err))
		}
	}
	if local, _ := e.image(ctx, next.Name); !strings.Contains(next.Name, "@") && (local == nil || local.ID != next.ID) {
		if _, err := e.api.ImageTag(ctx, client.ImageTagOptions{Source: next.ID, Target: repositoryOf(next.Name) + ":" + cmp.Or(tagOf(next.Name), "latest")}); err != nil {
			return kept, fmt.Errorf("tag the new image: %w", e.failed(err))
		}
	}
	if s.Unit != nil {
		return kept, s.restartUnit(ctx, o)
	}
	o.Action.Say("creating %s from %s", s, next.Name)
	timeout := fmt.Sprintf("--timeout=%.0f", supervisor.StopTimeout.Seconds())
	// Once Compose has removed the old container, it must also create the new one.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), supervisor.StopTimeout)
	defer cancel()
	_, _, err = s.compose(ctx, "up", "--detach", "--no-deps", "--no-build", "--pull=never", timeout, s.File.Service)
	return kept, err
}
