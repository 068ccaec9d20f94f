package needs

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

const fstab = "/etc/fstab"

// fstabLine is one volume in fstab.
type fstabLine struct {
	number              int
	source, point, kind string
	options             []string
}

// parseFstab takes all lines of the file, without their comments.
func parseFstab(lines []string) (volumes []fstabLine) {
	for i, line := range lines {
		if fields := append(strings.Fields(line), "", "", "", ""); fields[1] != "" {
			volumes = append(volumes, fstabLine{i + 1, unescapeMount(fields[0]), unescapeMount(fields[1]), fields[2], strings.Split(fields[3], ",")})
		}
	}
	return volumes
}

// onDisks are the file systems that need a local device or image. systemd makes the source of a bind mount if it is missing.
var onDisks = []string{"auto", "btrfs", "exfat", "ext2", "ext3", "ext4", "f2fs", "iso9660", "jfs", "ntfs", "ntfs3", "reiserfs", "squashfs", "udf", "vfat", "xfs"}

// isRequired reports whether the boot stops in emergency mode without this local volume. The root is mounted already.
func (l fstabLine) isRequired() bool {
	return l.point != "/" && slices.Contains(onDisks, l.kind) && !slices.ContainsFunc(l.options, func(option string) bool {
		name, _, _ := strings.Cut(option, "=")
		return slices.Contains([]string{"nofail", "noauto", "_netdev", "bind", "rbind", "x-systemd.automount", "x-systemd.wanted-by", "x-systemd.required-by"}, name)
	})
}

// path returns where the line's device or image would be, or "" for another kind of source.
func (l fstabLine) path() string {
	tag, name, _ := strings.Cut(l.source, "=")
	switch {
	case slices.Contains([]string{"UUID", "LABEL", "PARTUUID", "PARTLABEL"}, tag):
		return "/dev/disk/by-" + strings.ToLower(tag) + "/" + linkName(strings.Trim(name, `"'`))
	case filepath.IsAbs(l.source) && !strings.HasPrefix(l.source, "//"):
		return l.source
	}
	return ""
}

// linkName escapes a label as udev does.
func linkName(label string) string {
	var name strings.Builder
	for _, r := range label {
		if r >= utf8.RuneSelf || strings.ContainsRune("#+-.:=@_", r) || 'a' <= r|' ' && r|' ' <= 'z' || '0' <= r && r <= '9' {
			name.WriteRune(r)
		} else {
			fmt.Fprintf(&name, `\x%02x`, r)
		}
	}
	return name.String()
}

// isMissing reports whether the line's source certainly does not exist now. The function missing() says that of a path.
func (l fstabLine) isMissing(missing func(string) bool) bool {
	path := l.path()
	if strings.HasPrefix(path, "/dev/") && (missing("/dev/disk") || !missing("/run/systemd/container")) { // systemd in a container ignores such a line
		return false
	}
	return path != "" && missing(path)
}

// checkFstab finds the volumes without which the boot would stop, whatever they are for.
func (b *boot) checkFstab() {
	if b.Companion != "" {
		return
	}
	missing, judged := machine.System().Missing, map[string]bool{}
	for _, line := range parseFstab(linesOf(fstab)) {
		point := b.mountPoint(line.point)
		repeated := judged[point] // systemd takes the first line
		judged[point] = true
		if repeated || !line.isRequired() || !line.isMissing(missing) {
			continue
		}
		if unit, err := b.options.Boot.Mount(b.ctx, point); err != nil || unit.OwnFile {
			continue
		}
		verdict, would := StopsBoot, "would"
		if b.isMountPoint(point) && !fstabIsEdited() || hasLockedVolume(missing) && strings.HasPrefix(line.path(), "/dev/") { // the line may have worked so
			verdict, would = MayFailAtBoot, "might"
		}
		b.blamed = append(b.blamed, point)
		place := fmt.Sprintf("line %d of %s", line.number, fstab)
		b.report(verdict, failure{Place: Place{Setting: place}, advice: "correct or remove that line, or add the option nofail",
			cause:  fmt.Sprintf("the volume in %s does not exist, so the boot %s stop in emergency mode, without the agent", place, would),
			detail: fmt.Sprintf("It would mount %s at %s.", line.source, line.point)})
	}
}

// fstabIsEdited reports whether the file has changed since the boot.
func fstabIsEdited() bool {
	booted := machine.StartedExactly(1)
	return booted != nil && machine.System().Changed(fstab).After(*booted)
}

// hasLockedVolume reports whether the boot may unlock a volume that is locked now, and so bring further devices.
func hasLockedVolume(missing func(string) bool) bool {
	return slices.ContainsFunc(linesOf("/etc/crypttab"), func(line string) bool {
		fields := strings.Fields(line)
		return line == unreadable || len(fields) > 0 && missing("/dev/mapper/"+fields[0])
	})
}
