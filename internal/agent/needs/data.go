package needs

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func (d Data) noun() string {
	if d.Linked {
		return "the target of " + d.Setting
	}
	return "the directory in " + d.String()
}

func (c *checker) checkData() {
	for _, d := range c.Data {
		if !filepath.IsAbs(d.Dir) || c.result.Unfinished {
			continue // the check of its path reports that
		}
		marker := filepath.Join(d.Dir, d.Marker)
		c.result.Watch.addPath(c, marker, false)
		_, err := c.inside.Stat(marker)
		if c.hangs(d.Place, d.noun(), d.Dir, err) {
			return
		}
		c.checked("the data directory")
		switch moved := d.InUse != "" && !c.isSame(d.Dir, d.InUse); {
		case c.inside.Replaced(d.Dir):
			c.fail(failure{Place: d.Place, path: d.Dir, changed: true, losesData: !d.Part, cause: "the source of the mount with its data has been moved or replaced",
				advice: "put the directory back that the server uses now", detail: "The next start would mount " + c.areaOf(d.Dir).Source + "."})
		case machine.IsAbsent(err) && c.outside.Missing(marker):
			c.missData(d, moved)
		case moved && err == nil && d.Marker != "" && !d.CopiesBack && !d.Part:
			c.fail(failure{Place: d.Place, path: d.Dir, losesData: true, cause: "it would start with another " + d.String() + ", which lacks its latest writes",
				advice: "correct the setting, or move the data there while the server is stopped", detail: "The server now uses " + d.InUse + "."})
		case moved && err == nil && d.Marker != "":
			c.doubt("whether the data in the new " + d.String() + " is a current copy")
		case err == nil:
			c.checkVolume(d)
		}
	}
}

// standsApart reports whether a directory is a symbolic link, or is on another file system than its parent.
func (c *checker) standsApart(dir string) bool {
	own, err := c.inside.Lstat(dir)
	parent, _ := c.inside.Stat(filepath.Dir(dir))
	return err == nil && parent != nil && (own.Mode()&fs.ModeSymlink != 0 || own.Sys().(*syscall.Stat_t).Dev != parent.Sys().(*syscall.Stat_t).Dev || mounts()[c.target(dir)] != "")
}

func (c *checker) isSame(a, b string) bool {
	first, _ := c.inside.Stat(a)
	second, _ := c.inside.Stat(b)
	return filepath.Clean(a) == filepath.Clean(b) || first != nil && second != nil && os.SameFile(first, second)
}

func (c *checker) missData(d Data, moved bool) {
	marker := filepath.Join(d.Dir, d.Marker)
	f := failure{Place: d.Place, path: d.Dir, detail: marker + " is missing."}
	switch {
	case d.Prepare != "":
		f.cause, f.advice = d.noun()+" lacks its "+d.Marker, "put its data back, or "+d.Prepare
		f.changed, f.fatal, f.mendable = changedSince(c.inside, marker, c.Started) || c.usesDetachedMount(), true, true
	case moved:
		f.cause, f.advice = "it would start with another "+d.String()+", where its data is not", "correct the setting, or move the data there while the server is stopped"
		f.detail += " The server now uses " + d.InUse + "."
		f.changed, f.losesData = true, c.losesWithout(d)
	default:
		f.cause, f.advice = "its data is no longer in "+d.noun(), "save the data while the server still runs, and then restore the directory or replace the member"
		f.changed, f.losesData = changedSince(c.inside, marker, c.Started) || c.usesDetachedMount(), !d.Part && !(c.Managed && d.CopiesBack)
		if c.usesDetachedMount() {
			f.advice = "mount its volume again"
		}
	}
	c.fail(f)
}

// losesWithout is called for a directory that the next start or boot would find empty. It reports whether that loses data, and notes an
// empty start that does not.
func (c *checker) losesWithout(d Data) bool {
	if c.Companion != "" || d.Part {
		return false
	}
	c.result.MayStartEmpty = c.result.MayStartEmpty || d.CopiesBack
	return !d.CopiesBack
}

// acceptsVolatile is called for data that a stop or a reboot removes. It reports whether the agent's file accepts that.
func (c *checker) acceptsVolatile() bool {
	c.result.MayStartEmpty = c.result.MayStartEmpty || c.options.VolatileData
	return c.options.VolatileData
}

func (c *checker) usesDetachedMount() bool {
	files, _ := machine.OpenFiles(c.PID, maxOpenFiles)
	return machine.UsesDetachedMount(c.PID, files)
}

// checkVolume finds a volume that is nearly full, and a directory that the supervisor empties.
func (c *checker) checkVolume(d Data) {
	c.checkArea(d)
	c.checkRoom(d.Place, d.noun(), d.Dir, 64<<20)
}

// checkRoom warns once of each volume that has less than 1 % and less than enoughBytes free.
func (c *checker) checkRoom(at Place, noun, path string, enoughBytes uint64) {
	const enoughInodes = 16
	volume, err := c.inside.Volume(path)
	free := volume.Bavail
	if c.inside.User.UID == 0 {
		free = volume.Bfree
	}
	bytes := free * uint64(cmp.Or(volume.Frsize, volume.Bsize))
	if err == nil && !slices.Contains(c.full, volume.Fsid) && (free < volume.Blocks/100 && bytes < enoughBytes || volume.Files > 0 && volume.Ffree < enoughInodes) {
		c.full = append(c.full, volume.Fsid)
		c.fail(failure{Place: at, changed: true, cause: "the volume with " + noun + " is full, or nearly full", advice: "free some space on it",
			detail: fmt.Sprintf("%s has room for %s and %d files.", path, size(int64(bytes)), volume.Ffree)})
	}
}

// areaOf returns the area of the definition in which a path lies, or the zero value.
func (p *Process) areaOf(path string) (area supervisor.Area) {
	for _, a := range cmp.Or(p.Definition, &supervisor.Definition{}).Areas {
		if within(path, a.Path) && len(a.Path) > len(area.Path) {
			area = a
		}
	}
	return area
}

// inMemory reports whether a path lies on a memory file system.
func (c *checker) inMemory(path string) bool {
	volume, _ := c.inside.Volume(path)
	return uint32(volume.Type) == unix.TMPFS_MAGIC || uint32(volume.Type) == unix.RAMFS_MAGIC
}

func size(bytes int64) string {
	if bytes >= 10<<30 {
		return fmt.Sprintf("%d GiB", bytes>>30)
	}
	return fmt.Sprintf("%d MiB", bytes>>20)
}
