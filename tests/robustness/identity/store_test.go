//go:build integration

package identity

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/tests/testenv"
)

const (
	coreConfig = " --config " + core + "/replicore.yaml"
	server     = "timeout 120 replicore server" + coreConfig
)

func TestAControlPlaneWhoseStoreHasVanishedIsRestoredOrBeginsAfresh(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	initialised, end := u.controlPlane()
	u.does("replictl freeze create kept -A")
	end(syscall.SIGTERM)
	u.does("mv " + core + "/core.db backup.db")
	for _, command := range []string{server, "replicore init", "replicore auth bootstrap" + coreConfig, "replicore store check" + coreConfig} {
		u.fails(command, "core.db is missing, but a store was in use there", "restore a backup", "To begin afresh")
	}

	u.does("cp backup.db " + core + "/core.db")
	end = u.starts(initialised)
	u.awaits("replictl freeze list", "kept")
	end(os.Kill)

	u.does(": >" + core + "/core.db")
	u.fails(server, "core.db is empty")
	u.does("replicore store init"+coreConfig, "the store has vanished", "is prepared")
	u.starts(u.does("replicore init", "the login of replictl as administrator"))
	u.awaits("replictl freeze create kept -A && echo created", "created")
}

func TestDevRefusesADataDirectoryWhoseStoreHasVanished(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	dev := "replicore dev --agents 1 --data data --listen " + testenv.FreeAddress(t)
	works := func() {
		end := u.runs(dev)
		u.awaits("replictl node list -c demo", "HEALTHY")
		end(syscall.SIGTERM)
	}
	works()
	u.does("rm data/core.db")
	_, signs, _ := strings.Cut(u.does("! timeout 120 "+dev, "core.db is missing"), ", remove ")
	u.does("rm " + signs)
	works()
}

func TestAReplicaThatEmbedsItsEtcdNamesItsFullDisk(t *testing.T) {
	t.Parallel()
	u := newUser(t)
	u.does("mkdir disk")
	disk := filepath.Join(u.home, "disk")
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=24m"); err != nil {
		t.Skipf("only root can mount a small disk: %v", err)
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	u.does("replicore init --dir disk/core --host 127.0.0.1 --port " + strconv.Itoa(testenv.FreePort(t)))
	const (
		server = "replicore server --config disk/core/replicore.yaml"
		fill   = "cat /dev/zero >>disk/ballast || true; "
	)
	full := "the disk of " + disk + "/core"
	for _, left := range []string{"0", "16K", "3M", "8M"} {
		u.does(fill + "truncate -s -" + left + " disk/ballast")
		u.does("timeout 120 "+server+" && exit 1; echo exit $?", full, "is full", "free some space", "exit 1")
	}

	u.does("rm disk/ballast")
	u.runs(server + " 2>log")
	u.awaits("replictl leader", "leads")
	line := u.invites("")
	u.does(line + " --driver none --node db --dir db; " + fill)
	u.awaits("timeout 3 repliagent --config db/repliagent.yaml || cat log", "replicore: "+full+" is full") // each start writes to etcd
	u.does("! grep goroutine log")

	u.does("rm disk/ballast")
	u.runs(server)
	u.runs("repliagent --config db/repliagent.yaml")
	u.awaits("replictl node list -c orders", "db +HEALTHY")
}
