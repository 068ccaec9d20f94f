package dnf

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/installer"
)

const cacheDir = "/var/cache/dnf"

// CountPatch implements installer.Installer. dnf locks its cache and its log even to read, so it gets a directory of links to the cache.
func (d *Dnf) CountPatch(ctx context.Context, packages []string, unit string) (int, error) {
	if d.ListsChanged().IsZero() {
		return 0, installer.ErrNoLists
	}
	dir := filepath.Join(d.Dir, "dnf-count")
	defer os.RemoveAll(dir)
	have, err := d.packages(ctx)
	if err := cmp.Or(err, linkCache(dir)); err != nil {
		return 0, err
	}
	if locked := have.lockedRelease(releaseFile); locked != nil {
		return 0, installer.PartialError(locked.Error())
	}
	options := slices.Concat(strictOptions, []string{"--cacheonly", "--setopt=cachedir=" + dir, "--setopt=system_cachedir=" + dir, "--setopt=logdir=" + dir})
	plan, err := planner{d, have, options}.planPatch(ctx, packages, unit)
	if err != nil && strings.Contains(err.Error(), "no cache for") {
		return 0, installer.ErrNoLists
	}
	return len(plan.Changes), err
}

// linkCache makes a new directory with links to the cached lists.
func linkCache(dir string) error {
	cached, err := os.ReadDir(cacheDir)
	err = cmp.Or(err, os.RemoveAll(dir), os.Mkdir(dir, 0o700))
	for _, entry := range cached {
		if name := entry.Name(); entry.IsDir() || strings.HasPrefix(filepath.Ext(name), ".solv") {
			err = cmp.Or(err, os.Symlink(filepath.Join(cacheDir, name), filepath.Join(dir, name)))
		}
	}
	return err
}

// ListsChanged implements installer.Installer. dnf touches a source's primary list whenever it finds that list current.
func (d *Dnf) ListsChanged() time.Time {
	lists, _ := filepath.Glob(cacheDir + "/*/repodata/*primary*") // the pattern is valid
	return installer.Modified(lists...)
}
