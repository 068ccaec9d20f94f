//go:build lab

package lab

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/api"
)

// replaceReplicas installs another version on each control machine, and restarts its replica. As the manual says, it takes one
// machine at a time, and the leader last. install returns the command that installs a package.
func (s *Site) replaceReplicas(ctx context.Context, install func(name string) string) error {
	commands := s.guide.upgrade
	leader, err := s.leader(ctx)
	if err != nil {
		return err
	}
	for _, m := range append(slices.DeleteFunc(slices.Clone(s.Cores), func(m *Machine) bool { return m == leader }), leader) {
		if err := runAll(ctx, m.Run, []string{install("replicante-core"), commands[1]}); err != nil {
			return err
		}
		if err := eventually(ctx, m.Run, strings.ReplaceAll(commands[2], "core-1", m.Name), `"ready":true`); err != nil {
			return err
		}
	}
	return nil
}

func (s *Site) replaceAgents(ctx context.Context, install func(name string) string) error {
	for _, m := range s.Nodes {
		if err := runAll(ctx, m.Run, []string{install("replicante-agent"), "systemctl restart repliagent"}); err != nil {
			return err
		}
	}
	return s.AwaitHealthy(ctx)
}

// versions returns the versions of the running replicas.
func (s *Site) versions(ctx context.Context) (map[string]bool, error) {
	all := map[string]bool{}
	for _, m := range s.Cores {
		text, err := m.Run(ctx, "curl -sS --cacert /var/lib/replicante/tls/ca.crt https://"+m.Name+".example:16016/healthz")
		if err != nil {
			return nil, err
		}
		var health api.Health
		if err := json.Unmarshal([]byte(text), &health); err != nil {
			return nil, fmt.Errorf("%s answers %q: %w", m.Name, text, err)
		}
		all[health.Version] = true
	}
	return all, nil
}

func TestPackagesOfAnEarlierVersionAreInstalledAndUpgradedDuringRuns(t *testing.T) {
	previous := filepath.Join(os.Getenv("TOOLS"), "previous") // see make lab-files
	underLoad(t, func(ctx context.Context, s *Site, _ *Runs) error {
		now, err := s.versions(ctx)
		if err != nil {
			return err
		}
		earlier := filepath.Join(s.Shared(), fmt.Sprint("earlier-", time.Now().UnixNano()))
		if err := os.CopyFS(earlier, os.DirFS(previous)); err != nil {
			return err
		}
		for _, m := range s.Nodes { // the earlier release refuses the example's new key
			if _, err := m.Run(ctx, `sed -i 's/, secrets: \[admin\]//' /etc/replicante/repliagent.yaml`); err != nil {
				return err
			}
		}
		back := func(name string) string {
			return "apt-get install -y --allow-downgrades " + earlier + "/" + name + "_*.deb"
		}
		if err := errors.Join(s.replaceAgents(ctx, back), s.replaceReplicas(ctx, back)); err != nil {
			return err
		}
		before, err := s.versions(ctx)
		if err != nil {
			return err
		}
		forward := func(name string) string { return "apt-get install " + name }
		if err := errors.Join(s.replaceReplicas(ctx, forward), s.replaceAgents(ctx, forward)); err != nil {
			return err
		}
		after, err := s.versions(ctx)
		if err != nil {
			return err
		}
		t.Logf("replicas had the versions %v, then %v, then %v", now, before, after)
		for version := range now {
			if len(now) != 1 || len(after) != 1 || !after[version] || before[version] {
				return errors.New("another version was to run in between")
			}
		}
		return nil
	})
}
