//go:build integration && outside

package apt

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
)

const (
	patch   = "run start builtin.patch -c orders --yes -p first_settle=1s -p settle=1s"
	upgrade = "run start builtin.upgrade -c orders --yes -p first_settle=1s -p settle=1s"
	retry   = "run retry last"

	redisVersion = `redis-server --version | sed 's/.* v=\([0-9.]*\).*/\1/'`
)

// failsUntouched checks that the command's run ends FAILED, that the output contains the texts, and that no node has changed.
func (s *site) failsUntouched(t *testing.T, command string, texts ...string) {
	t.Helper()
	before := s.states(t)
	wantTexts(t, s.follow(t, record.RunFailed, command), texts...)
	if len(s.touched(t, before)) > 0 {
		t.Fatalf("want no node touched; got %+v, and before %+v", s.states(t), before)
	}
}

func (s *site) setRefusal(refuse func(node, path string) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refuse = refuse
}

// publishRedis republishes Debian's Redis package with a higher version, and returns that version. The argument "more" is a shell
// command that can modify the package before it is built.
func (s *site) publishRedis(t *testing.T, more string) string {
	t.Helper()
	first, now := run(t, s.core, redisVersion), run(t, s.nodes[0], redisVersion)
	var major, minor, level int
	_, err := fmt.Sscanf(now, "%d.%d.%d", &major, &minor, &level)
	must(t, err)
	next := fmt.Sprintf("%d.%d.%d", major, minor, level+1)
	s.publish(t, "main", fmt.Sprintf(s.choose("again redis-tools %s %s\nbefore_build() { %s; }\nagain redis-server %[1]s %[2]s", "redis_again %[1]s %[2]s"), first, next, more))
	return next
}

func (s *site) wantRedis(t *testing.T, version string) {
	t.Helper()
	for _, m := range s.nodes {
		wantTexts(t, run(t, m, "redis-cli info server"), "redis_version:"+version)
		wantTexts(t, s.installed(t, m, "redis-server"), version, " installed")
		wantTexts(t, s.installed(t, m, s.choose("redis-tools", "libredis")), version)
	}
}

// addSource adds a source to a node, and removes it when the test ends. The installer checks its signatures unless it is trusted.
func (s *site) addSource(t *testing.T, m *lab.Machine, url string, trusted bool) {
	t.Helper()
	file, options := s.choose("/etc/apt/sources.list.d/more.list", "/etc/yum.repos.d/more.repo"), s.choose("", "gpgcheck=1")
	if trusted {
		options = s.choose("[trusted=yes]", "skip_if_unavailable=1")
	}
	must(t, m.Write(file, fmt.Sprintf(s.choose("deb %s %s ./\n", "[more]\nname=more\n%s\nbaseurl=%s\n"), options, url), 0o644))
	t.Cleanup(func() { must(t, os.Remove(filepath.Join(m.Root(), file))) })
}

func TestAnInstallScriptThatFailsStopsTheUpgradeAtItsNode(t *testing.T) {
	s := theSite(t)
	fixed := s.Shared() + "/redis-is-fixed"
	next := s.publishRedis(t, "sed -i '1a test -e "+fixed+" || exit 1' /root/package/DEBIAN/postinst")
	before := s.states(t)
	wantTexts(t, s.follow(t, record.RunFailed, upgrade), "error processing package redis-server", "run dpkg --configure -a")
	touched := s.touched(t, before)
	if changes := s.changes(t, record.ActionUpgrade); len(touched) != 1 || len(changes) != 1 || strings.Contains(changes[touched[0].Name], "redis-server") {
		t.Fatalf("want one node touched, and redis-server not listed as changed; got %+v and %v", s.states(t), changes)
	}
	run(t, touched[0], "touch "+fixed+" && dpkg --configure -a")
	s.follow(t, record.RunDone, retry)
	s.wantRedis(t, next)
}

func TestAUnitThatStartsAnotherProgramFailsTheUpgradeAlsoInARetry(t *testing.T) {
	s := theSite(t)
	const dropIn = "/run/systemd/system/redis-server.service.d/copy.conf"
	for _, m := range s.nodes {
		must(t, m.Write("/root/copy.conf", "[Service]\nExecPaths=/usr/local/bin\nExecStart=\n"+
			"ExecStart=/usr/local/bin/redis-server /etc/redis/redis.conf --supervised systemd --daemonize no\n", 0o644))
		run(t, m, "cp /usr/bin/redis-server /usr/local/bin && install -D copy.conf "+dropIn+" && systemctl daemon-reload")
	}
	next := s.publishRedis(t, "true")
	before := s.states(t)
	for _, command := range []string{upgrade, retry} {
		wantTexts(t, s.follow(t, record.RunFailed, command), "is installed, but the datastore runs version", "its systemd unit may point to a different binary")
		if len(s.touched(t, before)) != 1 {
			t.Fatalf("want one node touched; got %+v, and before %+v", s.states(t), before)
		}
	}
	for _, m := range s.nodes {
		run(t, m, "rm /usr/local/bin/redis-server "+dropIn+" && systemctl daemon-reload")
	}
	s.follow(t, record.RunDone, retry)
	s.wantRedis(t, next)
}

func TestAnInterruptedDpkgStopsTheRunWhileAllNodesServe(t *testing.T) {
	s := theSite(t)
	m := s.nodes[2]
	next := s.publishRedis(t, "true")
	s.publish(t, "local", `own victim 1 'test -e /killed || { touch /killed; kill -KILL $PPID; }'`)
	run(t, m, "! dpkg -i "+s.Shared()+"/local/victim_1_all.deb")
	s.failsUntouched(t, patch, m.Name, "package victim is not configured", "Run dpkg --configure -a")
	run(t, m, "dpkg --configure -a && touch /var/lib/dpkg/updates/0000") // the state after dpkg dies between two packages
	s.failsUntouched(t, upgrade, m.Name, "dpkg was interrupted", "Run dpkg --configure -a")
	run(t, m, "dpkg --configure -a")
	s.follow(t, record.RunDone, retry)
	s.wantRedis(t, next)
}

func TestASourceWhoseKeyIsUnknownStopsTheRun(t *testing.T) {
	s := theSite(t)
	gpg := testenv.Program(t, "gpg", "gpg")
	s.publish(t, "signed", "own other 1 true")
	sign := exec.Command("bash", "-euc", `
		export GNUPGHOME=$(mktemp -d)
		trap 'gpgconf --kill all' EXIT
		$0 --batch --passphrase '' --quick-generate-key test@example.org ed25519 sign
		printf 'Date: %s\nSHA256:\n %s %s Packages\n' "$(date -Ru)" $(sha256sum <Packages | cut -d' ' -f1) $(stat -c %s Packages) | $0 --clearsign >InRelease
		$0 --export >key.gpg`, gpg)
	sign.Dir = s.Shared() + "/signed"
	if printed, err := sign.CombinedOutput(); err != nil {
		t.Fatalf("sign the repository: %v\n%s", err, printed)
	}
	m := s.nodes[1]
	s.addSource(t, m, "http://10.77.0.1/signed", false)
	s.publishTool(t, "true")
	s.failsUntouched(t, patch, m.Name, "apt cannot refresh a source", "NO_PUBKEY", "skip_failed_sources=true")
	run(t, m, "cp "+sign.Dir+"/key.gpg /etc/apt/trusted.gpg.d")
	s.follow(t, record.RunDone, retry)
	s.wantPatched(t)
}

func TestAnAptThatIsKilledOrOnlyPretendsStopsTheRun(t *testing.T) {
	s := theSite(t)
	s.publishTool(t, "true")
	configure := func(setting string) {
		for _, m := range s.nodes {
			must(t, m.Write("/etc/apt/apt.conf.d/99test", setting+"\n", 0o644))
		}
	}
	configure(`APT::Update::Pre-Invoke { "systemctl kill --kill-whom=main -s KILL replicante-apt"; };`)
	s.failsUntouched(t, upgrade, "apt cannot refresh its package lists: apt-get has been ended by signal 9")
	configure(`APT::Update::Pre-Invoke { "false"; };`) // this failure is not caused by an apt source, so skipping a source cannot help
	s.failsUntouched(t, patch+" -p skip_failed_sources=true", "apt cannot refresh its package lists", "Problem executing scripts")
	configure(`APT::Get::Download-Only "true";`)
	s.failsUntouched(t, patch, fmt.Sprintf("apt has reported success, but tool %d is not installed", s.version))
	configure("")
	s.follow(t, record.RunDone, retry)
	s.wantPatched(t)
}

func TestWhatSystemdRefusesOrCannotStartFailsTheRun(t *testing.T) {
	s := theSite(t)
	m := s.nodes[2]
	if s.states(t)[2].Role == "master" {
		m = s.nodes[1]
	}
	only := " -c orders --yes --node " + m.Name

	run(t, m, "systemctl -q mask --runtime reboot.target replicante-apt.service")
	s.failsUntouched(t, "run start builtin.reboot"+only, "reboot.target is masked")
	s.failsUntouched(t, "run start builtin.patch"+only, "start apt in replicante-apt.service")
	run(t, m, "systemctl -q unmask --runtime reboot.target replicante-apt.service")

	const dropIn = "/run/systemd/system/redis-server.service.d/refuse.conf"
	must(t, m.Write("/root/refuse.conf", "[Unit]\nRefuseManualStop=yes\n", 0o644))
	run(t, m, "install -D refuse.conf "+dropIn+" && systemctl daemon-reload")
	s.failsUntouched(t, "run start builtin.restart"+only, "restart unit redis-server.service", "refused")
	run(t, m, "rm "+dropIn+" && systemctl daemon-reload && echo no-such-setting >>/etc/redis/redis.conf")
	wantTexts(t, s.follow(t, record.RunFailed, retry), "bad_start")
	wantTexts(t, s.follow(t, record.RunFailed, retry+" --override bad_start --reason test"), "the server in unit redis-server.service has exited with status 1")
	run(t, m, "sed -i /no-such-setting/d /etc/redis/redis.conf")
	s.follow(t, record.RunDone, retry)
}
