//go:build lab

package lab

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAMemberOfEtcdWhoseMachineIsLostIsReplaced(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		lost := s.Cores[2]
		if _, err := lost.PowerOff(ctx); err != nil {
			return err
		}
		if err := eventually(ctx, s.Admin, "replictl doctor || true", "etcd cannot spare etcd-1.example, etcd-2.example; not serving: https://etcd-3"); err != nil {
			return err
		}
		if err := os.RemoveAll(filepath.Join(lost.Root(), "var/lib/etcd/member")); err != nil {
			return err
		}
		var variables string
		for _, c := range s.guide.replaceMember {
			if strings.HasPrefix(c, "export ") {
				variables += c + "\n"
			} else if err := eventually(ctx, s.Cores[0].Run, variables+c, ""); err != nil { // etcd may have to elect a leader first
				return err
			}
		}
		config, err := os.ReadFile(filepath.Join(lost.Root(), "etc/etcd/etcd.yaml"))
		if err != nil {
			return err
		}
		if err := lost.Write("/etc/etcd/etcd.yaml", string(config)+"initial-cluster-state: existing\n", 0o644); err != nil {
			return err
		}
		if err := lost.PowerOn(ctx); err != nil {
			return err
		}
		if err := eventually(ctx, lost.Run, "systemctl is-active etcd", "active"); err != nil {
			return err
		}
		// Power off another member, so that the quorum depends on the new member.
		if _, err := s.Cores[1].PowerOff(ctx); err != nil {
			return err
		}
		if _, err := runs.NextStart(ctx, time.Now().Add(10*time.Second)); err != nil {
			return err
		}
		return s.Cores[1].PowerOn(ctx)
	})
}

func TestRunsContinueWithAnEtcdThatWasSetUpAgain(t *testing.T) {
	underLoad(t, func(ctx context.Context, s *Site, runs *Runs) error {
		for _, command := range []string{"systemctl stop etcd && rm -rf /var/lib/etcd/member && sed -i /initial-cluster-state/d /etc/etcd/etcd.yaml", "systemctl start etcd"} {
			if err := each(s.Cores, func(_ int, m *Machine) error {
				_, err := m.Run(ctx, command)
				return err
			}); err != nil {
				return err
			}
		}
		if err := runAll(ctx, s.Cores[0].Run, s.guide.adoptEtcd); err != nil {
			return err
		}
		_, err := runs.NextStart(ctx, time.Now())
		return err
	})
}
