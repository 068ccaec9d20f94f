//go:build outside

package systemd

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// addressScript runs the page's commands with the permissions of the agent's unit, and reboots after each.
const addressScript = `exec >>/root/result 2>>/root/errors
has() { ip address show eth0 | grep -c 10.0.0.100; }
as_agent() {
  printf '[Service]\nType=oneshot\nRestart=no\nExecStart=\nExecStart=%s\n' "$(sed "s/ arrive / $1 /" /root/command)" >/etc/systemd/system/repliagent.service.d/test.conf
  systemctl daemon-reload
  systemctl start repliagent && echo "$1=done $(has)" || echo "$1=failed $(has)"
}
booted() { systemctl is-system-running --wait >/dev/null; echo "booted=$(systemctl show --property Result --value virtual-address) $(has)"; }

echo >>/root/boots
case $(wc -l </root/boots) in
  1)
    as_agent arrive
    cp /root/drop-in.conf /etc/systemd/system/repliagent.service.d
    as_agent arrive
    systemctl enable virtual-address
    systemctl reboot ;;
  2) booted; as_agent leave; systemctl reboot ;;
  3) booted; echo complete=yes; systemctl poweroff ;;
esac
`

// deviceUnit gives the machine an eth0 that leads nowhere.
const deviceUnit = `[Unit]
Before=network.target
Wants=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip link add eth0 type veth peer name wall
ExecStart=ip link set wall up
ExecStart=ip link set eth0 up
`

func TestTheUnitsOfAVirtualAddressKeepItsOwnerAcrossReboots(t *testing.T) {
	arping := testenv.Program(t, "arping", "arping")
	page, err := os.ReadFile("../../docs/tasks/hand-over-clients.md")
	if err != nil {
		t.Fatal(err)
	}
	block := func(beginning string) string {
		found := regexp.MustCompile("(?s)```\\w+\n(" + regexp.QuoteMeta(beginning) + ".*?)```").FindSubmatch(page)
		if found == nil {
			t.Fatalf("want a block that begins with %s", beginning)
		}
		return string(found[1])
	}
	root := testenv.Machine(t, "../../tools/machine", "servers")
	units := root + "/etc/systemd/system"
	run(t, "install", "-D", "-t", root+"/usr/bin", arping)
	run(t, "install", "-D", "-t", root+"/usr/lib/replicante", "../../deploy/recipes/move-address")
	run(t, "install", "-m", "644", "-t", units, "../../deploy/systemd/repliagent.service")
	run(t, "mkdir", "-p", units+"/repliagent.service.d", root+"/etc/replicante")
	run(t, "rm", "-r", units+"/multi-user.target.wants") // the test needs none of the machine's servers
	run(t, "mkdir", units+"/multi-user.target.wants")
	run(t, "ln", "-s", "../eth0.service", units+"/multi-user.target.wants")
	for name, text := range map[string]string{
		"root/inside.sh": addressScript, "root/command": block("/usr/lib/replicante/move-address arrive"), "root/drop-in.conf": block("[Service]"),
		"etc/systemd/system/virtual-address.service": block("[Unit]"), "etc/systemd/system/eth0.service": deviceUnit, "etc/replicante/repliagent.yaml": "",
	} {
		if err := os.WriteFile(filepath.Join(root, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want := "arrive=failed 0\narrive=done 1\nbooted=success 1\nleave=done 0\nbooted=success 0\ncomplete=yes"
	if got, all := testenv.Boot(t, root); got != want {
		t.Errorf("got:\n%s\nwant:\n%s\nall:\n%s", got, want, all)
	}
}
