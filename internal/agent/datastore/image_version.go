package datastore

import (
	"context"
	"maps"
	"os"
	"regexp"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/release"
)

// This file finds out which version an image has. It never runs that image.

var dottedNumbers = regexp.MustCompile(`\d+(\.\d+)+`)

// versionByFacts returns the version of the next image, or "". Images have no standard for it, and some labels give the version of their
// Linux. So it looks where the present image has the version that its server reports.
func versionByFacts(now, next supervisor.Image, running string) (version string) {
	for _, key := range slices.Sorted(maps.Keys(now.Facts)) {
		at := slices.IndexFunc(dottedNumbers.FindAllString(now.Facts[key], -1), func(found string) bool { return release.Compare(found, running) == 0 })
		theirs := dottedNumbers.FindAllString(next.Facts[key], -1)
		switch {
		case key == supervisor.TagFact || at < 0 || at >= len(theirs):
		case version != "" && version != theirs[at]:
			return ""
		default:
			version = theirs[at]
		}
	}
	return version
}

// versionByTag returns the version in the next image's tag, which may be abbreviated, if the present tag names the running version.
func versionByTag(now, next supervisor.Image, running string) string {
	if release.Matches(running, now.Facts[supervisor.TagFact]) {
		return release.Plain(next.Facts[supervisor.TagFact])
	}
	return ""
}

// versionInImage also reads the server's program in the next image, for which it creates a container. It returns "" if nothing tells.
func (a *attempt) versionInImage(ctx context.Context, pid int, running string, now, next supervisor.Image) string {
	if version := versionByFacts(now, next, running); version != "" {
		return version
	}
	if program, _ := machine.Program(pid); program != "" && a.Datastore.kind.ReleaseIn != nil {
		texts, err := a.textsInImage(ctx, next, program)
		if err != nil {
			a.call.Say("%s cannot be read in %s: %s", program, next.Name, err)
		} else if found := a.Datastore.kind.ReleaseIn(texts); found.Version != "" {
			return found.Version
		}
	}
	return versionByTag(now, next, running)
}

func (a *attempt) textsInImage(ctx context.Context, image supervisor.Image, program string) ([]string, error) {
	file, err := os.CreateTemp(a.installing.Dir, "program-")
	if err != nil {
		return nil, err
	}
	defer file.Close()
	if err := os.Remove(file.Name()); err != nil {
		return nil, err
	}
	if err := a.host.Container.ReadFile(ctx, image, program, file); err != nil {
		return nil, err
	}
	return needs.VersionTextsOf(file)
}
