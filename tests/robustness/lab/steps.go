package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/walkthrough"
)

// shell returns a function that runs commands on a machine, given the machine's name in the manual. The etcd members run on the
// replicas' machines.
func (s *Site) shell(name string) (func(context.Context, string) (string, error), error) {
	if name == walkthrough.Admin {
		return s.Admin, nil
	}
	for _, m := range s.Cores {
		if m.Name == strings.Replace(name, "etcd-", "core-", 1) {
			return m.Run, nil
		}
	}
	return nil, fmt.Errorf("the control plane has no machine %s", name)
}

// script turns a step into a script that stops at the first error. Remote copies become local copies between the machines' disks.
func (s *Site) script(text string) string {
	return "set -e\n" + walkthrough.CopyLocally(text, func(name, file string) string {
		if !filepath.IsAbs(file) {
			file = filepath.Join("/root", file)
		}
		m := Machine{Name: strings.Replace(name, "etcd-", "core-", 1), lab: s.Lab}
		return filepath.Join(m.Root(), file)
	})
}

// follow runs steps one after the other, each on all its machines at once.
func (s *Site) follow(ctx context.Context, steps ...walkthrough.Step) error {
	for _, step := range steps {
		if err := each(step.Machines, func(_ int, name string) error {
			shell, err := s.shell(name)
			if err != nil {
				return err
			}
			script := s.script(step.On(name).Text)
			for path, want := range map[string]string{"/readyz": `"ready":true`, ":2379/health": `"health":"true"`} {
				if strings.Contains(script, path) {
					return eventually(ctx, shell, script, want)
				}
			}
			_, err = shell(ctx, script)
			return err
		}); err != nil {
			return fmt.Errorf("%s: %w", step.Place, err)
		}
	}
	return nil
}

// runAll runs commands one after the other.
func runAll(ctx context.Context, run func(context.Context, string) (string, error), commands []string) error {
	for _, c := range commands {
		if _, err := run(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

// installControlPlane installs the control plane, and logs the administrator in. The machines must already have the apt repository.
func (s *Site) installControlPlane(ctx context.Context) error {
	if err := run(ctx, "cp", filepath.Join(s.dir, "mongo/ca/ca.crt"), filepath.Join(s.home(), "mongo-ca.crt")); err != nil {
		return err
	}
	return s.follow(ctx, s.guide.controlPlane...)
}

// example reads one of the example files that the packages install.
func (m *Machine) example(name string) (string, error) {
	text, err := os.ReadFile(filepath.Join(m.Root(), "usr/share/doc/replicante/examples", name))
	return string(text), err
}

// enrol lets the nodes join.
func (s *Site) enrol(ctx context.Context) error {
	return each(s.Nodes, func(i int, m *Machine) error {
		start, err := s.enrolNode(ctx, m, datastores[i/3])
		if err != nil {
			return err
		}
		_, err = m.Run(ctx, start)
		return err
	})
}

// enrolNode gives a node its certificate, and returns the command that starts its agent.
func (s *Site) enrolNode(ctx context.Context, m *Machine, d datastore) (start string, err error) {
	names := strings.NewReplacer("--cluster orders", "--cluster "+d.cluster, "redis-1", m.Name)
	if err := eventually(ctx, s.Admin, s.script(names.Replace(s.guide.token.Text)), ""); err != nil {
		return "", err
	}
	last := len(s.guide.enrol) - 1
	_, err = m.Run(ctx, s.script(names.Replace(strings.Join(s.guide.enrol[:last], "\n"))))
	return s.guide.enrol[last], err
}

// AwaitHealthy waits until all nodes are HEALTHY.
func (s *Site) AwaitHealthy(ctx context.Context) error {
	for _, d := range datastores {
		command := "replictl node list --cluster " + d.cluster + " -o json | grep -o '\"status\": *\"HEALTHY\"' | wc -l"
		if err := eventually(ctx, s.Admin, command, "3"); err != nil {
			return err
		}
	}
	return nil
}

// configureNode installs a node's agent with the example config file, and starts the datastore.
func (s *Site) configureNode(ctx context.Context, m *Machine, d datastore) error {
	if _, err := m.Run(ctx, s.script(s.guide.installAgent.Text)); err != nil {
		return err
	}
	yaml, err := m.example("repliagent.yaml")
	if err != nil {
		return err
	}
	yaml = strings.NewReplacer("redis-1", m.Name, "cluster: orders", "cluster: "+d.cluster).Replace(yaml)
	actions := regexp.MustCompile(`(?m)^actions:.*\n`)
	yaml = actions.ReplaceAllString(yaml, "${0}  "+traffic.Work(s.Shared(), m.Name)+"\n  wait: {command: [/bin/sleep, '600']}\n")
	service := "redis-server"
	if d.server == "postgresql" {
		service = "postgresql"
		yaml = strings.NewReplacer("restart-redis", "restart-postgresql", "redis-server", "postgresql@15-main", ", user: redis", "",
			"/usr/local/sbin/redis-probe", "/usr/sbin/runuser, -u, postgres, --, /usr/local/sbin/postgresql-probe").Replace(yaml)
	}
	if err := errors.Join(m.Write("/etc/replicante/repliagent.yaml", yaml, 0o600),
		m.Write("/etc/systemd/system/repliagent.service.d/lab.conf", "[Service]\nWatchdogSec=30s\n", 0o644), // the default of two minutes is too long for a test
		m.Write("/etc/replicante/admin.pw", "secret", 0o600)); err != nil {
		return err
	}
	_, err = m.Run(ctx, "install /usr/share/doc/replicante/examples/probes/"+d.server+"-probe /usr/local/sbin && systemctl enable --now "+service)
	return err
}
