//go:build integration && outside

package apt

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/wait"
)

// This file has the suite that both installers pass.

func init() { variant = []string{"dnf"} }

func withBoth(t *testing.T, test func(*testing.T, *site)) {
	t.Run("apt", func(t *testing.T) { test(t, siteWith(t, false)) })
	t.Run("dnf", func(t *testing.T) { test(t, siteWith(t, true)) })
}

func (s *site) installer() string { return s.choose("apt", "dnf") }

// add installs version 1 of a package by hand.
func (s *site) add(t *testing.T, name string, nodes ...*lab.Machine) {
	t.Helper()
	for _, m := range nodes {
		run(t, m, s.choose("apt-get -qq update && apt-get -qq -y install "+name+"=1", "dnf -q -y --refresh install "+name+"-1"))
	}
}

func (s *site) awaitWait(t *testing.T, m *lab.Machine, text string) {
	t.Helper()
	wait.For(t, text, func() error {
		if w := s.last(t).Waiting; w == nil || w.Node != m.Name || !strings.Contains(w.Message, text) {
			return fmt.Errorf("the run waits for %+v", w)
		}
		return nil
	})
}

func TestADownloadThatFailsOnOneNodeStopsNoServer(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		next := s.publishRedis(t, "true")
		s.publishTool(t, "true")
		s.setRefusal(func(node, path string) bool {
			return node == "redis-3" && strings.HasSuffix(path, s.choose(".deb", ".rpm"))
		})
		for _, command := range []string{patch, upgrade} {
			s.failsUntouched(t, command, "redis-3", s.installer()+" cannot download", s.choose("404 Not Found", "All mirrors"))
		}
		s.setRefusal(nil)
		s.follow(t, record.RunDone, retry)
		s.wantRedis(t, next)
		wantTexts(t, s.changes(t, record.ActionUpgrade)[s.nodes[2].Name], "redis-server 5:", "-> 5:"+next, "redis-tools 5:")
	})
}

func TestAnUpgradeIsRefusedUnlessAllNodesCanGetOneSafeVersion(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		earlier := s.publishRedis(t, "true")
		s.follow(t, record.RunDone, upgrade)
		next, original := s.publishRedis(t, "true"), run(t, s.core, redisVersion)
		s.publish(t, "odd", fmt.Sprintf("redis_again %[1]s 7.2.10 && redis_again %[1]s 7.0.90", original))
		s.addSource(t, s.nodes[0], "http://10.77.0.1/odd", true)
		wantTexts(t, oneLine(run(t, s.core, "! replictl "+upgrade+" -p version=7.2.10")), "is of another release series", "Nothing was started")
		s.failsUntouched(t, upgrade, "has no version 5:7.0.90") // the first node has chosen the newest version of its series
		s.failsUntouched(t, upgrade+" -p version=7.0.90", "has no version 5:7.0.90", "Check its sources")
		s.failsUntouched(t, upgrade+" -p version=7.0.89", s.installer()+" has no version 7.0.89")
		run(t, s.nodes[1], s.choose("apt-mark hold", "dnf versionlock add")+" redis-server")
		s.failsUntouched(t, upgrade+" -p version="+next, "package redis-server is held")
		run(t, s.nodes[1], s.choose("apt-mark unhold redis-server", "dnf versionlock clear"))
		s.follow(t, record.RunDone, retry)
		s.wantRedis(t, next)
		s.failsUntouched(t, upgrade+" -p version="+earlier, "is a downgrade")
		s.publish(t, "odd", "redis_again "+original+" 7.0.91 '"+s.choose("Conflicts", "Obsoletes")+": tool'")
		s.failsUntouched(t, upgrade+" -p version=7.0", s.installer()+" would remove tool")
	})
}

// The tool's script needs rights that the agent's sandbox lacks, and leaves a daemon behind.
func TestAPatchRunsOutsideTheSandboxAndLeavesOutWhatItMust(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m, next := s.nodes[1], s.publishRedis(t, "true")
		s.publish(t, "main", "for v in 1 2; do own replicante-more $v true; own held $v true; done; own plugin 1 true; own plugin 2 true '"+
			s.choose("Depends: redis-tools (>= 5:"+next+")'", "Requires: redis-tools >= 5:"+next+"'"))
		kept := []string{"replicante-more", "held", "plugin"}
		for _, name := range kept {
			s.add(t, name, m)
		}
		run(t, m, "echo mine >/etc/tool.conf && "+s.choose("apt-mark hold held", "echo excludepkgs=held >>/etc/dnf/dnf.conf"))
		before := s.states(t)
		for range 2 {
			s.publishTool(t, "mount -t tmpfs none /mnt && umount /mnt && touch /root/outside && setsid -f sleep 1000 >/dev/null 2>&1")
			s.follow(t, record.RunDone, patch)
			s.wantPatched(t)
		}
		if now := s.states(t)[1]; now.Redis != before[1].Redis || now.Process != before[1].Process || run(t, m, "cat /root/outside /etc/tool.conf") != "mine" {
			t.Errorf("want Redis and the edited file untouched; got %+v, and before %+v", now, before[1])
		}
		for _, name := range kept {
			wantTexts(t, s.installed(t, m, name), "1 installed")
		}
		for _, m := range s.nodes {
			run(t, m, "systemctl kill 'replicante-"+s.installer()+"*'")
		}
		run(t, m, s.choose("dpkg -r", "rpm -e")+" plugin")
		s.follow(t, record.RunDone, upgrade)
	})
}

// The source is unreachable, but its cached package list still offers an update.
func TestASourceThatIsAwayStopsTheRunUnlessItMayBeSkipped(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		s.publish(t, "away", "own extra 1 true && own extra 2 true")
		for _, m := range s.nodes[1:] {
			s.addSource(t, m, "http://user:secret@10.77.0.1/away", true)
			s.add(t, "extra", m)
		}
		s.publishTool(t, "true")
		s.setRefusal(func(_, path string) bool { return strings.HasPrefix(path, "/away/") })
		for _, command := range []string{upgrade, patch} {
			s.failsUntouched(t, command, s.installer()+" cannot refresh a source", "10.77.0.1/away")
		}
		failed := s.last(t).ID

		warning := s.choose("apt cannot refresh http://10.77.0.1/away ./", "dnf cannot refresh more") + ", so the run has skipped"
		wantTexts(t, s.follow(t, record.RunDone, upgrade+" -p skip_failed_sources=true -o wide"), warning, "skipped: nothing to install", "skipped: not the primary")
		wantTexts(t, s.follow(t, record.RunDone, patch+" -p skip_failed_sources=true"), warning)
		s.wantPatched(t)
		shown := oneLine(run(t, s.core, "replictl run get last; replictl run nodes last -o json; replictl run nodes "+failed+" -o json"))
		if wantTexts(t, shown, warning, "redis-2", "redis-3"); strings.Contains(shown, "secret") {
			t.Errorf("want no password of a source; got %s", shown)
		}
		wantTexts(t, s.installed(t, s.nodes[1], "extra"), "1 installed")
		wantTexts(t, run(t, s.nodes[1], s.choose("apt-cache policy extra", "dnf -q -C repoquery extra")), s.choose("Candidate: 2", "extra-0:2"))

		s.setRefusal(nil)
		run(t, s.core, "replictl run retry "+failed+" --wait")
		wantTexts(t, s.installed(t, s.nodes[1], "extra"), "2 installed")
	})
}

const (
	slowScript  = "touch /installing; until rm /go-on 2>/dev/null; do sleep 0.1; done"
	awaitScript = "until rm /installing 2>/dev/null; do sleep 0.1; done"
)

func TestAWaitForALockIsShownAndCanBeCancelled(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m, holder := s.nodes[1], s.choose("(dpkg) holds dpkg's lock", "(rpm) holds rpm's lock")
		s.publishTool(t, "true")
		s.publish(t, "local", "own slow 1 '"+slowScript+"'")
		run(t, m, "systemd-run -q "+s.choose("dpkg", "rpm")+" -i "+s.Shared()+s.choose("/local/slow_1*", "/local/noarch/slow-1*")+" && "+awaitScript)
		run(t, s.core, "replictl "+patch)
		s.awaitWait(t, m, holder)
		if doctor := run(t, s.core, "replictl doctor || true"); strings.Contains(doctor, "unfinished") {
			t.Errorf("want no finding during an installation; got %s", doctor)
		}
		run(t, s.core, "replictl run cancel last --kill")
		s.follow(t, record.RunCancelled, "run watch last")

		run(t, s.core, "replictl "+patch)
		s.awaitWait(t, m, holder)
		run(t, m, "touch /go-on")
		s.follow(t, record.RunDone, "run watch last")
		s.wantPatched(t)
	})
}

func TestAnInstallationOutlivesItsAgentAndItsRun(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m := s.nodes[1]
		for version, end := range []record.RunState{record.RunDone, record.RunCancelled} {
			name := fmt.Sprint("lasting", version)
			s.publish(t, "main", "own "+name+" 1 true && own "+name+" 2 '"+slowScript+"'")
			s.add(t, name, m)
			run(t, s.core, "replictl "+patch)
			run(t, m, awaitScript)
			if end == record.RunDone {
				run(t, m, "systemctl kill -s KILL repliagent")
				s.awaitWait(t, m, "is still running from an earlier attempt")
			} else {
				run(t, s.core, "replictl run cancel last --kill && sleep 3") // long enough for a signal to arrive
			}
			run(t, m, "touch /go-on")
			s.follow(t, end, "run watch last")
			if got := s.installed(t, m, name); got != "2 installed" {
				t.Errorf("want the installation completed; got %s", got)
			}
		}
	})
}

func TestAFailedOrKilledScriptStopsEveryRunUntilItIsRepaired(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m := s.nodes[2]
		for _, c := range []struct{ name, fault, repair string }{
			{"failing", "exit 1", "dnf reinstall failing"},
			{"killing", "kill -KILL $PPID", "dnf remove --duplicates"},
		} {
			s.publish(t, "main", fmt.Sprintf("own %s 1 true && own %[1]s 2 'test -e /%[1]s-is-fixed || %s'", c.name, c.fault))
			s.add(t, c.name, m)
			repair := s.choose("dpkg --configure -a", c.repair)
			wantTexts(t, s.follow(t, record.RunFailed, patch), s.installer()+" cannot install")
			wait.ForText(t, c.name, func() string { return run(t, s.core, "replictl doctor || true") })
			s.failsUntouched(t, upgrade, "an earlier installation is not finished", repair)
			run(t, m, "touch /"+c.name+"-is-fixed && "+repair+s.choose("", " -y"))
			s.follow(t, record.RunDone, patch)
			wantTexts(t, s.installed(t, m, c.name), "2 installed")
		}
	})
}

// dnf keeps two kernels here, so it removes the first kernel when it installs the third.
func TestAPatchRebootsOnlyTheMachineWithANewKernel(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m := s.nodes[2]
		s.publish(t, "main", "own kernel 1 true")
		s.add(t, "kernel", m)
		for _, version := range []string{"2", "3"} {
			s.publish(t, "main", "own kernel "+version+s.choose(" 'touch /run/reboot-required'", " true"))
			run(t, s.core, "replictl "+patch)
			rebooting, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			must(t, m.AwaitReboot(rebooting))
			s.follow(t, record.RunDone, "run watch last")
			wantTexts(t, s.installed(t, m, "kernel"), version+" installed")
			if rebooted := s.changes(t, record.ActionReboot); len(rebooted) != 1 {
				t.Errorf("want one reboot; got %v", rebooted)
			}
		}
	})
}

func TestDnfRefusesAnUnsignedPackageOrAPretendedInstallation(t *testing.T) {
	s := siteWith(t, true)
	m := s.nodes[1]
	s.publish(t, "main", "own unsigned 1 true")
	s.add(t, "unsigned", m)
	s.publish(t, "signed", "own unsigned 2 true")
	s.addSource(t, m, "http://10.77.0.1/signed", false)
	s.failsUntouched(t, patch, "dnf cannot download", "GPG check FAILED")
	run(t, m, "sed -i /gpgcheck/d /etc/yum.repos.d/more.repo && echo tsflags=test >>/etc/dnf/dnf.conf")
	wantTexts(t, s.follow(t, record.RunFailed, retry), "dnf has reported success, but")
	run(t, m, "sed -i /tsflags/d /etc/dnf/dnf.conf")
	s.follow(t, record.RunDone, retry)
}

func TestDnfLeavesOutAnUpdateThatReplacesAnotherPackage(t *testing.T) {
	s := siteWith(t, true)
	m := s.nodes[1]
	s.publish(t, "main", "own dbxtool 1 true && own fwupd 1 true")
	s.add(t, "dbxtool", m)
	s.add(t, "fwupd", m)
	s.publish(t, "main", "own fwupd 2 true 'Obsoletes: dbxtool < 9'")
	s.publishTool(t, "true")
	wantTexts(t, s.follow(t, record.RunDone, patch), "the update of fwupd is left out, because it would remove dbxtool")
	s.wantPatched(t)
	wantTexts(t, s.installed(t, m, "fwupd")+s.installed(t, m, "dbxtool"), "1 installed1 installed")
	run(t, m, "rpm -e fwupd dbxtool")
}

func TestDnfReportsAPackageAsHeldIfItsOwnSourceExcludesIt(t *testing.T) {
	s := siteWith(t, true)
	next := s.publishRedis(t, "true")
	for _, m := range s.nodes {
		run(t, m, "echo 'exclude=redis-*' >>/etc/yum.repos.d/base.repo")
	}
	for _, command := range []string{upgrade, upgrade + " -p version=" + next} {
		s.failsUntouched(t, command, "is held at", "a source's file")
	}

	t.Log("an exclusion in another source only chooses between the two")
	s.publish(t, "rival", "redis_again $(redis_version) 7.0.95")
	for _, m := range s.nodes {
		s.addSource(t, m, "http://10.77.0.1/rival", true)
		run(t, m, "sed -i /^exclude/d /etc/yum.repos.d/base.repo && echo 'exclude=redis-* libredis' >>/etc/yum.repos.d/more.repo")
	}
	for range 2 {
		s.follow(t, record.RunDone, upgrade)
		s.wantRedis(t, next)
	}
}

func TestDnfSaysThatAmazonLinuxIsLockedToItsRelease(t *testing.T) {
	s := siteWith(t, true)
	m, release := s.nodes[1], "2023.5.20240624"
	s.publish(t, "main", "release=1.amzn2023 own system-release "+release+" true")
	run(t, m, "echo "+release+" >/etc/dnf/vars/releasever && dnf -q -y --refresh install system-release")
	wantTexts(t, s.follow(t, record.RunDone, patch), "locked to its installed release "+release)
	wait.ForText(t, "Amazon Linux is locked", func() string { return run(t, s.core, "replictl cluster behind -o json --need unknown_updates") })
	run(t, m, "echo 1 >/etc/dnf/vars/releasever && rpm -e system-release")
}

func TestPendingUpdatesAreCountedFromCachedListsAndLeadToAPatch(t *testing.T) {
	withBoth(t, func(t *testing.T, s *site) {
		m, refresh := s.nodes[1], s.choose("apt-get -qq update", "dnf -q --refresh makecache")
		await := func(need string, want ...string) (behind record.Behind) {
			t.Helper()
			wait.For(t, need, func() error {
				printed := run(t, s.core, "replictl cluster behind -o json --need "+need)
				behind = record.Behind{}
				must(t, json.Unmarshal([]byte(printed), &behind))
				if !slices.EqualFunc(behind.Nodes, want, func(n record.BehindNode, name string) bool {
					return n.NodeID == name && !strings.Contains(n.Updates.Unknown, "about to")
				}) {
					return fmt.Errorf("want %v; got %s", want, printed)
				}
				return nil
			})
			return behind
		}
		s.follow(t, record.RunDone, patch)
		s.publishRedis(t, "true") // a patch leaves it out, so it does not count
		s.publishTool(t, "true")
		run(t, m, refresh)
		await("unknown_updates")
		behind := await("updates", m.Name)
		if u := behind.Nodes[0].Updates; *u.Count != 1 || time.Since(*u.ListsTS) > 2*wait.Timeout {
			t.Errorf("want one update in new lists; got %d in lists of %s", *u.Count, u.ListsTS)
		}
		s.follow(t, record.RunDone, patch+" --where '"+behind.Remedies[0].Start.Where+"'")
		if changes := s.changes(t, record.ActionPatch); len(changes) != 1 || changes[m.Name] == "" {
			t.Errorf("want only %s patched; got %v", m.Name, changes)
		}
		await("updates")
		s.follow(t, record.RunDone, patch)
		s.follow(t, record.RunDone, upgrade)
		s.addSource(t, m, "http://10.77.0.1/never-read", true)
		run(t, m, "systemctl restart repliagent")
		wantTexts(t, await("unknown_updates", m.Name).Nodes[0].Updates.Unknown, "have not been downloaded")
	})
}
