package needs

import (
	"slices"
	"testing"
)

func TestOnlyARequiredLocalVolumeThatIsMissingStopsTheBoot(t *testing.T) {
	present := []string{"/dev/disk", "/dev/sdb1", "/dev/disk/by-uuid/0a-1B", `/dev/disk/by-label/\x2fdata`, `/dev/disk/by-label/my\x20disk`, "/dev/disk/by-label/büro"}
	stops := func(line string, present ...string) bool {
		l := parseFstab([]string{"", line})[0]
		return l.number == 2 && l.isRequired() && l.isMissing(func(path string) bool { return !slices.Contains(present, path) })
	}
	for _, line := range []string{"/dev/sdc1 /backup ext4 defaults 0 2", "UUID=gone /backup xfs", `LABEL="gone" /backup auto noatime`, "PARTUUID=gone /boot/efi vfat umask=0077",
		"/dev/mapper/old-data /data ext4 defaults", "/srv/backup.img /backup ext4 loop"} {
		if !stops(line, present...) {
			t.Errorf("want %q to stop the boot", line)
		}
	}
	for _, line := range []string{"/dev/sdb1 /data ext4 defaults", `UUID="0a-1B" /data xfs`, "LABEL=/data /data ext4", `LABEL=my\040disk /data ext4`, "LABEL=büro /data ext4",
		"/dev/root / ext4 defaults", "/dev/sdc1 /backup ext4 noatime,nofail", "/dev/sdc1 /backup ext4 noauto", "/dev/sdc1 /backup ext4 x-systemd.automount",
		"/dev/sdc1 /backup ext4 _netdev", "/dev/sdc1 /backup ext4 x-systemd.wanted-by=backup.service", "/dev/sdc1 none swap sw", "/swapfile swap swap defaults",
		"nas:/backup /backup nfs defaults", "//nas/backup /backup cifs guest", "tmpfs /scratch tmpfs size=1G", "/srv/gone /data none bind", "/srv/gone /data auto bind",
		"/mnt/a:/mnt/b /pool fuse.mergerfs defaults"} {
		if stops(line, present...) {
			t.Errorf("want no alarm for %q", line)
		}
	}
	if line := "UUID=gone /backup xfs"; stops(line) || stops(line, "/dev/disk", "/run/systemd/container") {
		t.Error("want no alarm for a device without udev, or in a container")
	}
}
