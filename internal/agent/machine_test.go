package agent_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
)

// at is 2020-12-22T10:00:00Z, as systemd-logind writes it.
const at = "USEC=1608631200000000\nWARN_WALL=1\n"

// replace writes a file atomically, as systemd-logind does.
func replace(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file+".new", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(file+".new", file); err != nil {
		t.Fatal(err)
	}
}

func TestANodeIsNotHealthyShortlyBeforeAShutdownOfItsMachine(t *testing.T) {
	file := filepath.Join(t.TempDir(), "scheduled")
	soon, tonight := time.Now().Add(10*time.Minute).UTC(), time.Now().Add(3*time.Hour)
	for name, c := range map[string]struct{ scheduled, status, want, reason string }{
		"nothing":             {"", "HEALTHY", "HEALTHY", ""},
		"a reboot":            {at + "MODE=reboot\n", "HEALTHY", "UNHEALTHY", "the machine reboots at 2020-12-22T10:00:00Z (scheduled shutdown)"},
		"kexec":               {at + "MODE=kexec\nWALL_MESSAGE=MODE=halt\n", "HEALTHY", "UNHEALTHY", "the machine reboots at 2020-12-22T10:00:00Z (scheduled shutdown)"},
		"power off":           {at + "MODE=poweroff\n", "HEALTHY", "UNHEALTHY", "the machine powers off at 2020-12-22T10:00:00Z (scheduled shutdown)"},
		"something else":      {"USEC=soon\nMODE=hibernate\n", "HEALTHY", "UNHEALTHY", "the machine shuts down (scheduled shutdown)"},
		"soon":                {fmt.Sprintf("USEC=%d\n", soon.UnixMicro()), "HEALTHY", "UNHEALTHY", "the machine shuts down at " + soon.Format(time.RFC3339) + " (scheduled shutdown)"},
		"tonight":             {fmt.Sprintf("USEC=%d\nMODE=reboot\n", tonight.UnixMicro()), "HEALTHY", "HEALTHY", ""},
		"a dry run":           {at + "MODE=reboot\nDRY_RUN=1\n", "HEALTHY", "HEALTHY", ""},
		"a node that is sick": {at + "MODE=reboot\n", "JOINING", "JOINING", "it copies"},
	} {
		t.Run(name, func(t *testing.T) {
			if c.scheduled == "" {
				_ = os.Remove(file)
			} else {
				replace(t, file, c.scheduled)
			}
			s := serve(t, agent.Config{ShutdownFile: file, Probe: func(context.Context) (agent.Info, error) {
				info := agent.Info{Status: c.status}
				if c.status != wire.StatusHealthy {
					info.Reason = "it copies"
				}
				return info, nil
			}})
			info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url})
			if status, _ := wire.ParseStatus(info.NodeStatus); err != nil || status != c.want || info.StatusReason != c.reason {
				t.Errorf("%s (%s), %v; want %s (%s)", status, info.StatusReason, err, c.want, c.reason)
			}
		})
	}
}

// The agent publishes a new status both when a shutdown is scheduled and when it is cancelled.
func TestAShutdownIsPublishedWithoutAProbe(t *testing.T) {
	file := filepath.Join(t.TempDir(), "scheduled")
	published := make(chan string, 100)
	a := agent.New(agent.Config{NodeID: "n", ClusterID: "c", ShutdownFile: file, ProbeInterval: 10 * time.Millisecond,
		OnInfo: func(i agent.Info) { published <- i.Status }})
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- a.Run(ctx) }()
	for _, want := range []string{wire.StatusHealthy, wire.StatusUnhealthy, wire.StatusHealthy} {
		if got := <-published; got != want {
			t.Errorf("published of %s, want %s", got, want)
		}
		if _, err := os.Stat(file); err == nil {
			_ = os.Remove(file)
		} else if want == wire.StatusHealthy {
			replace(t, file, at+"MODE=reboot\n")
		}
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestAnAgentReportsTheBootOfItsMachine(t *testing.T) {
	own, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		t.Skip(err)
	}
	for name, c := range map[string]struct {
		config agent.Config
		want   string
	}{
		"that of the kernel":      {agent.Config{DataDir: t.TempDir()}, strings.TrimSpace(string(own))},
		"that of the test":        {agent.Config{DataDir: t.TempDir(), BootID: "boot-2"}, "boot-2"},
		"none of simulated nodes": {agent.Config{}, ""},
	} {
		s := serve(t, c.config)
		if info, err := s.NodeInfo(t.Context(), wire.Agent{URL: s.url}); err != nil || info.BootID != c.want || !info.NoProbe {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
	}
}
