package mongodb

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/release"
)

// From MongoDB 8.0, the allocator uses restartable sequences in a way that some kernels do not allow. It does so only if the C library
// leaves them alone, which the maker's unit and images arrange with a variable.
const (
	tunables                      = "GLIBC_TUNABLES"
	ownSequences, sharedSequences = "glibc.pthread.rseq=0", "glibc.pthread.rseq=1"
	otherKernel                   = "a kernel before 6.19 or after 7.0.13"
)

var kernelVersion = regexp.MustCompile(`\d+\.\d+(\.\d+)?`)

func refusesKernel(r release.Release, kernel string) bool {
	return r.Series() != "" && !r.Behind(at("8.0")) && kernel != "" && release.Compare(kernel, "6.19") >= 0 && release.Compare(kernel, "7.0.14") < 0
}

func runningKernel() string {
	text, _ := os.ReadFile("/proc/sys/kernel/osrelease") // an unknown kernel refuses nothing
	return kernelVersion.FindString(string(text))
}

// kernelAtBoot warns of the newest installed kernel, which a boot usually chooses.
func kernelAtBoot(p *needs.Process, r release.Release) []needs.Fault {
	if !strings.Contains(p.Next.Env[tunables], ownSequences) || refusesKernel(r, runningKernel()) { // the server runs on such a kernel
		return nil
	}
	newest := runningKernel()
	for _, path := range machine.System().Glob("/boot/vmlinuz-*") {
		if kernel := kernelVersion.FindString(filepath.Base(path)); release.Compare(kernel, newest) > 0 {
			newest = kernel
		}
	}
	if !refusesKernel(r, newest) {
		return nil
	}
	return []needs.Fault{{Place: needs.Place{Setting: "kernel"}, AtBoot: true, Proven: true,
		Cause: "Linux " + newest + " is installed, on which " + r.SeriesName() + " does not start", Advice: "let the machine boot " + otherKernel}}
}
