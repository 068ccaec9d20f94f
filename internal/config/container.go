package config

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
)

// Container names a container of Docker or Podman, and the Compose service that defines it.
type Container struct {
	Name      string   `key:"name" need:"write for example name: shop-db-1" usage:"the container's name"`
	Engine    string   `key:"engine" choices:"docker podman" empty:"unset" usage:"the engine that root runs the container with (default: docker)"`
	Project   string   `key:"project" usage:"the Compose project of the container"`
	Service   string   `key:"service" usage:"the Compose service of the container. An upgrade lets Compose create it again"`
	Files     []string `key:"files" empty:"unset" usage:"the absolute paths of the project's Compose files, in order"`
	Directory string   `key:"directory" usage:"the project's directory (default: that of the first file)"`
	EnvFiles  []string `key:"env_files" empty:"unset" usage:"the absolute paths of the files with the project's variables (default: .env in its directory)"`
}

var containerName = regexp.MustCompile(`^[A-Za-z0-9_][\w.-]*$`)

// complete sets the defaults. The receiver may be nil.
func (c *Container) complete() {
	if c != nil {
		c.Engine = cmp.Or(c.Engine, "docker")
	}
}

// check validates the block at a key. The receiver may be nil.
func (c *Container) check(s *source, key string) {
	if c == nil {
		return
	}
	for field, name := range map[string]string{"name": c.Name, "project": cmp.Or(c.Project, "x"), "service": cmp.Or(c.Service, "x")} {
		if !containerName.MatchString(name) {
			s.invalid(key+"."+field, "%q is not a valid name; write for example shop-db-1", name)
		}
	}
	if c.Engine != "docker" && c.Engine != "podman" {
		s.invalid(key+".engine", "must be docker or podman, not %q", c.Engine)
	}
	if compose := c.Project+c.Service+c.Directory != "" || len(c.Files)+len(c.EnvFiles) > 0; compose && (c.Project == "" || c.Service == "" || len(c.Files) == 0) {
		s.invalid(key, "a Compose service needs all of project, service and files")
	}
	for _, path := range slices.Concat(c.Files, c.EnvFiles, []string{cmp.Or(c.Directory, "/")}) {
		if !filepath.IsAbs(path) {
			s.invalid(key, "%q is not an absolute path; write for example /srv/shop/compose.yaml", path)
		}
	}
}

// Supervised reports whether the file names a unit or a container.
func (d *Datastore) Supervised() bool { return d.Unit != "" || d.Container != nil }

// UpgradesImage reports whether an upgrade moves the server's container to another image.
func (d *Datastore) UpgradesImage() bool { return d.Container != nil && d.Replace.Upgrade == "" }
