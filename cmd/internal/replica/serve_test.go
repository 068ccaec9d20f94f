package replica

import "testing"

func TestAgentsLeaveOpenFilesForCallersAndForTheReplica(t *testing.T) {
	for files, want := range map[int]int{256: 128, 1024: 832, 20_000: 17_100, 65_536: 56_320, 1 << 30: 100_000} {
		if callers, agents := connections(files); agents != want || callers < 64 || callers+agents+64 > files {
			t.Errorf("%d files are for %d callers and %d agents, not %d", files, callers, agents, want)
		}
	}
}
