package join

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/login"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// draft is the agent's config file before it is written.
type draft struct {
	place     setup.Place
	service   bool // true if the agent will run as a systemd service
	node      record.NodeKey
	replicas  []string
	datastore config.Datastore // omitted from the file if Driver is empty
	restart   string           // a shell command, or ""
	handOver  *handOverDraft   // nil unless the file gets primary: hand_over
	passwords login.Passwords  // their files are written next to the config file
}

func (d *draft) tls() config.TLS {
	dir := filepath.Join(d.place.Data, "tls")
	return config.TLS{CertFile: filepath.Join(dir, "node.crt"), KeyFile: filepath.Join(dir, "node.key"), CAFile: filepath.Join(dir, "ca.crt")}
}

// text renders the config file as YAML.
func (d *draft) text() string {
	if d.handOver == nil {
		return d.plainText()
	}
	text, _ := d.handOver.into(d.plainText(), nil) // that text has only plain mappings, and load() validates the result
	return text
}

func (d *draft) plainText() string {
	var b strings.Builder
	quote := setup.YAML
	line := func(key, value string) {
		if value != "" {
			fmt.Fprintf(&b, "%s: %s\n", key, quote(value))
		}
	}
	secret := func(key string, s *config.Secret) {
		if s != nil {
			fmt.Fprintf(&b, "%s: {file: %s}\n", key, quote(s.File))
		}
	}
	container := func(indent string, c *config.Container) {
		if c == nil {
			return
		}
		fmt.Fprintf(&b, "%scontainer:\n", indent)
		for _, pair := range [][2]string{{"name", c.Name}, {"engine", c.Engine}, {"project", c.Project}, {"service", c.Service}, {"directory", c.Directory}} {
			line(indent+"  "+pair[0], pair[1])
		}
		for i, paths := range [][]string{c.Files, c.EnvFiles} {
			if len(paths) > 0 {
				fmt.Fprintf(&b, "%s  %s: [%s]\n", indent, []string{"files", "env_files"}[i], quote(paths...))
			}
		}
	}
	files := d.tls()
	fmt.Fprintf(&b, "# Written by repliagent join. To test a change, run: repliagent check --config FILE\n"+
		"# After changing the datastore block, restart the agent while no action runs.\n"+
		"node: {id: %s, cluster: %s}\napi: {listen: none}\nreplicas: [%s]\ndata_dir: %s\ntls:\n  cert_file: %s\n  key_file: %s\n  ca_file: %s\n",
		quote(d.node.Node), quote(d.node.Cluster), quote(d.replicas...), quote(d.place.Data), quote(files.CertFile), quote(files.KeyFile), quote(files.CAFile))
	store := &d.datastore
	if store.Driver == "" {
		return b.String()
	}
	b.WriteString("datastore:\n")
	line("  driver", store.Driver)
	line("  address", store.Address)
	line("  user", store.User)
	secret("  password", store.Password)
	if t := store.TLS; t != nil && *t == (config.DatastoreTLS{}) {
		b.WriteString("  tls: {}\n")
	} else if t != nil {
		b.WriteString("  tls:\n")
		line("    ca_file", t.CAFile)
		line("    cert_file", t.CertFile)
		line("    key_file", t.KeyFile)
		line("    verify", t.Verify)
	}
	if s := store.Sentinel; s != nil {
		b.WriteString("  sentinel:\n")
		line("    address", s.Address)
		line("    name", s.Name)
		line("    user", s.User)
		secret("    password", s.Password)
		line("    unit", s.Unit)
		container("    ", s.Container)
	}
	if len(store.Options) > 0 {
		b.WriteString("  options:\n")
	}
	for _, name := range slices.Sorted(maps.Keys(store.Options)) {
		line("    "+quote(name), store.Options[name])
	}
	line("  unit", store.Unit)
	container("  ", store.Container)
	line("  log_file", store.LogFile)
	if store.ShowLog {
		b.WriteString("  show_log: true\n")
	}
	if store.Packages != nil {
		fmt.Fprintf(&b, "  packages: [%s]\n", cmp.Or(quote(store.Packages...), none))
	}
	line("  primary", strings.Join(store.Primary, ""))
	if len(store.Allow) == 0 {
		b.WriteString("  # allow: [restart, upgrade, patch, reboot]\n")
	} else {
		fmt.Fprintf(&b, "  allow: [%s]    # of restart, upgrade, upgrade_series, patch, reboot\n", quote(store.Allow...))
	}
	const action = "  replace: {restart: restart-datastore}\nactions:\n  restart-datastore:\n    effect: restart\n"
	switch {
	case d.restart != "" && d.service:
		// systemd-run starts the server outside the agent's unit, so that stopping the agent does not stop the server.
		// Each $ is doubled, because systemd would expand it.
		fmt.Fprintf(&b, action+"    command: [systemd-run, --wait, --quiet, --collect, --property=KillMode=process, /bin/sh, -c, %s]\n",
			quote(strings.ReplaceAll(d.restart, "$", "$$")))
	case d.restart != "":
		fmt.Fprintf(&b, action+"    daemon: true\n    command: [/bin/sh, -c, %s]\n", quote(d.restart))
	}
	return b.String()
}

var position = regexp.MustCompile(`(?m)^.*repliagent\.yaml:\d+:\d+: `)

// load parses the draft with the agent's config loader, and returns the datastore block.
func (d *draft) load() (config.Datastore, error) {
	c, err := config.ParseAgent("repliagent.yaml", d.text())
	if err != nil {
		return config.Datastore{}, errors.New(position.ReplaceAllString(err.Error(), ""))
	}
	return *cmp.Or(c.Datastore, &config.Datastore{}), nil
}

// write writes the password files first and the config file last. It returns all their paths.
func (d *draft) write() (paths []string, err error) {
	if err := ca.MakeDirectory(filepath.Join(d.place.Config, config.ActionsDir)); err != nil {
		return nil, err
	}
	paths = slices.Sorted(maps.Keys(d.passwords.ByPath))
	for _, path := range paths {
		if err := atomicfile.Write(path, []byte(d.passwords.ByPath[path]+"\n"), 0o600); err != nil {
			return nil, err
		}
	}
	return append([]string{d.place.File()}, paths...), atomicfile.Write(d.place.File(), []byte(d.text()), 0o600)
}

// mayWrite checks that dir is writable or, if it does not exist, that it can be created.
func mayWrite(dir string) error {
	err := unix.Access(dir, unix.W_OK|unix.X_OK)
	switch {
	case errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir:
		return mayWrite(filepath.Dir(dir))
	case err != nil:
		return fmt.Errorf("%s cannot be written: %w\n  Run this command as root, or name another directory with --dir", dir, err)
	}
	return nil
}
