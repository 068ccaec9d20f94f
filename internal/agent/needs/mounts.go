package needs

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\134`, `\`).Replace

// mounts returns the types of the machine's file systems by their mount points. An automounter counts in place of what it has mounted.
func mounts() map[string]string {
	listed, err := procfs.GetProcMounts(1)
	if err != nil {
		listed, _ = procfs.GetMounts()
	}
	types := map[string]string{}
	for _, m := range listed {
		if point := unescapeMount(m.MountPoint); types[point] != "autofs" {
			types[point] = m.FSType
		}
	}
	return types
}

func (b *boot) isMountPoint(path string) bool { return b.mounts[path] != "" }

// checkMounts finds the mounts above the needed paths that the next boot would not make.
func (b *boot) checkMounts() {
	judged := map[string]bool{}
	for i, p := range b.usedPaths() {
		path := b.onMachine(p.Path)
		for point := path; len(point) > 1 && !within(path, b.blamed...); point = filepath.Dir(point) {
			if !b.isMountPoint(point) || judged[point] || b.mountsItself(point) {
				continue
			}
			judged[point] = true
			if why, advice := b.whyUnmounted(point); why != "" {
				verdict := MayFailAtBoot
				if i < len(b.Data) && b.Companion == "" {
					verdict = b.goneAtBoot(b.Data[i])
					if d := b.Data[i]; (d.Linked || d.Prepare != "") && !b.Managed { // the server neither does without that part nor copies it back
						verdict = LosesAtBoot
					}
				}
				b.blamed = append(b.blamed, point)
				b.report(verdict, failure{Place: p.Place, cause: "the volume with " + p.noun() + " " + why, advice: advice, detail: "It is mounted at " + point + "."})
			}
		}
	}
}

// isWritable reports whether a volume is mounted for writing, and has data of the server.
func (b *boot) isWritable(point string) bool {
	volume, err := machine.System().Volume(point)
	return err == nil && volume.Flags&unix.ST_RDONLY == 0 && slices.ContainsFunc(b.Data, func(d Data) bool { return within(b.onMachine(d.Dir), point) })
}

// mountPoint resolves a path of the machine.
func (b *boot) mountPoint(path string) string {
	if !b.container {
		return b.target(filepath.Clean(path))
	}
	resolved, _ := machine.System().Resolve(path) // after an error, nothing is mounted there
	return resolved
}

// mountsItself reports whether ZFS or an automounter is in charge of a mount point.
func (b *boot) mountsItself(point string) bool {
	return b.mounts[point] == "zfs" || b.mounts[point] == "autofs" || b.mounts[filepath.Dir(point)] == "autofs"
}

// whyUnmounted continues the words "the volume". The result is empty if the next boot would mount the volume, as far as is known.
func (b *boot) whyUnmounted(point string) (why, advice string) {
	unit, err := b.options.Boot.Mount(b.ctx, point)
	if err != nil {
		b.doubtAtBoot("the mounts, because " + err.Error())
		return "", ""
	}
	edited := fstabIsEdited()
	// systemd learns of a new line only at a daemon-reload, but the next boot reads it in any case.
	for _, line := range slices.Backward(parseFstab(linesOf(fstab))) {
		if b.mountPoint(line.point) != point {
			continue
		}
		options := line.options
		switch {
		case slices.Contains(options, "noauto") && !slices.Contains(options, "x-systemd.automount") && !unit.AtBoot() && !b.namedByScript(point) &&
			(edited || b.end > 0 && unit.Mounted > b.end):
			return "has the option noauto in " + fstab, "remove that option"
		case edited && slices.Contains(options, "ro") && !slices.Contains(options, "rw") && b.isWritable(point):
			return "has the option ro in " + fstab, "remove that option"
		case edited && line.isMissing(machine.System().Missing):
			return "has a line in " + fstab + " whose device does not exist", "correct that line"
		}
		return "", ""
	}
	switch {
	case unit.OwnFile && unit.AtBoot(), b.namedByScript(point):
		return "", ""
	case unit.OwnFile && (unit.ByManager || b.end > 0 && unit.Mounted > b.end):
		return "has a mount unit that would not start at boot", "enable that unit"
	case edited && (unit.FromTable || unit.ByManager && unit.Noticed):
		return "is no longer in " + fstab, "add it again"
	case b.end > 0 && unit.Mounted > b.end:
		return "was mounted by hand", "add it to " + fstab
	}
	return "", ""
}
