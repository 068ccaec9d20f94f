//go:build outside

package containers

import (
	"os/exec"
	"testing"
)

// The suite is that of package host. It needs a systemd and engines of its own.
func TestEachSupervisorPassesTheSuite(t *testing.T) {
	t.Parallel()
	m := boot(t, docker)
	if printed, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-o", site.network.Shared()+"/suite", "../../../internal/agent/supervisor/host").CombinedOutput(); err != nil {
		t.Fatalf("build the suite: %v\n%s", err, printed)
	}
	for _, kind := range []string{"unit", "docker", "podman", "docker under a unit"} {
		m.wantExit("SUPERVISOR_KIND='"+kind+"' $SHARED/suite -test.run KeepsTheContract", 0)
		m.try("systemctl stop suite; rm /etc/systemd/system/suite.service; docker rm -f suite; podman rm -f suite")
	}
}
