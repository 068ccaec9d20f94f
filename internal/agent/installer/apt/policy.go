package apt

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/installer"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/escape"
)

// policy lists the versions of a package, newest first.
type policy struct {
	candidate string
	available []string
	phased    []string // the updates whose phased release has not reached this machine
	priority  map[string]int
}

func (a *Apt) policy(ctx context.Context, name string) (policy, error) {
	// By default, only "apt-get upgrade" respects phasing. Phase-Policy applies it to the candidate, by giving other versions priority 1.
	lines, err := a.Query(ctx, "apt-cache", append(a.planOptions(), "-o", "APT::Get::Phase-Policy=true", "policy", name)...)
	return readPolicy(lines), err
}

var policyVersion = regexp.MustCompile(`^ (\*\*\*|   ) (\S+) (-?\d+)( \(phased)?`)

// readPolicy parses the output of apt-cache policy.
func readPolicy(lines []string) (p policy) {
	isUpdate := true
	p.priority = map[string]int{}
	for _, line := range lines {
		if version, found := strings.CutPrefix(line, "  Candidate: "); found {
			p.candidate = version
		} else if match := policyVersion.FindStringSubmatch(line); match != nil {
			p.available = append(p.available, match[2])
			p.priority[match[2]], _ = strconv.Atoi(match[3])
			isUpdate = isUpdate && match[1] != "***"
			if isUpdate && match[3] == "1" && match[4] != "" {
				p.phased = append(p.phased, match[2])
			}
		}
	}
	return p
}

// withinSeries returns the policy as if no source had another series. Like apt, it prefers a higher priority to a newer version.
func (p policy) withinSeries(name, now string) policy {
	other := func(v string) bool { return !(installer.Change{Package: name, From: now, To: v}).InSeries() }
	p.available, p.phased = slices.DeleteFunc(slices.Clone(p.available), other), slices.DeleteFunc(slices.Clone(p.phased), other)
	if other(p.candidate) {
		p.candidate = now
		for _, v := range slices.Backward(p.available[:max(0, slices.Index(p.available, now))]) {
			if p.priority[v] >= p.priority[p.candidate] {
				p.candidate = v
			}
		}
	}
	return p
}

// choose returns the version to install. It takes a phased update only if nothing else matches the requested version.
func (p policy) choose(now, version string) string {
	released := slices.DeleteFunc(slices.Clone(p.available), func(v string) bool { return slices.Contains(p.phased, v) })
	if version == "" && slices.Contains(released, p.candidate) {
		return p.candidate
	}
	for _, v := range append(released, p.phased...) {
		if version != "" && installer.IsVersion(v, version) {
			return v
		}
	}
	return now
}

// target returns the version to install for a package. installer.Installer describes the rules.
func (a *Apt) target(ctx context.Context, name, now, version, chosen string) (string, error) {
	p, err := a.policy(ctx, name)
	if err != nil || chosen != "" {
		return chosen, cmp.Or(err, a.CheckChosen(name, chosen, p.available))
	}
	if version == "" {
		newest := p.candidate
		p = p.withinSeries(name, now)
		if p.candidate != newest {
			a.SayOfOtherSeries(name, newest)
		}
	}
	target := p.choose(now, version)
	if version == "" && len(p.phased) > 0 && slices.Index(p.available, p.phased[0]) < slices.Index(p.available, target) {
		a.Action.WarnOf(reason.Errorf("%s %s is a phased update that has not reached this machine", name, p.phased[0]).
			Advise("to install it now, give -p version=%s", escape.Shell(p.phased[0])))
	}
	return target, nil
}

// siblings returns NAME=VERSION for the other installed packages that are built from the same sources as the given packages, and can
// be upgraded to the same versions. Held packages stay as they are.
func (a *Apt) siblings(ctx context.Context, have database, versions map[string]string) (args []string, err error) {
	siblings := have.sources().Siblings(versions)
	for _, name := range slices.Sorted(maps.Keys(siblings)) {
		now, target := have[name], siblings[name]
		if target == now.version || now.held {
			continue
		}
		p, err := a.policy(ctx, name)
		if err != nil {
			return nil, err
		}
		switch at := slices.Index(p.available, target); {
		case p.choose(now.version, "") == now.version && !slices.Contains(p.phased, target): // there is no update, or a pin keeps the package
		case at < 0:
			a.WarnOfSibling(name, target)
		case at < slices.Index(p.available, now.version):
			args = append(args, name+"="+target)
		}
	}
	return args, nil
}
