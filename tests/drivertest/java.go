package drivertest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// JVM is a Java program with its libraries. Most of a server's start goes into loading classes, so the servers share an archive of
// loaded classes. The archive is kept in the user's cache directory. A JVM ignores an archive that no longer fits its libraries.
type JVM struct {
	Java, ClassPath string
	Purpose         string // gives a second program in the same libraries its own archive
}

// archives has the copies of the archives that unprivileged servers can read.
var archives struct {
	sync.Mutex
	dir string
}

// Command returns a command line that is tuned for a quick start. The arguments are further flags, the main class, and its arguments.
func (j JVM) Command(l *Lab, args ...string) []string {
	archives.Lock()
	defer archives.Unlock()
	archive, exists := j.archive(l)
	command := []string{j.Java, "-cp", j.ClassPath, "-XX:SharedArchiveFile=" + archive, "-Xlog:disable", "-XX:TieredStopAtLevel=1", "-XX:CompileThresholdScaling=5",
		"-XX:+UseSerialGC", "-Xmn64m", "-XX:-UsePerfData", "-XX:+UnlockDiagnosticVMOptions", "-XX:-BytecodeVerificationRemote"}
	if !exists {
		command = append(command, "-XX:DumpLoadedClassList="+filepath.Join(l.Dir, j.name()+"-%p.classes"))
	}
	return append(command, args...)
}

// SaveClasses makes the archive from the classes that the lab's servers have loaded, unless it exists. Call it once the cluster works.
func (j JVM) SaveClasses(l *Lab) {
	archives.Lock()
	defer archives.Unlock()
	archive, exists := j.archive(l)
	if exists {
		return
	}
	var longest []byte
	lists, _ := filepath.Glob(filepath.Join(l.Dir, j.name()+"-*.classes"))
	for _, list := range lists {
		if text, _ := os.ReadFile(list); len(text) > len(longest) {
			longest = text[:bytes.LastIndexByte(text, '\n')+1] // the server is still writing
		}
	}
	const maxLine = 4096 // Java writes longer lines for some lambdas, but refuses to read them
	lines := slices.DeleteFunc(strings.SplitAfter(string(longest), "\n"), func(line string) bool { return len(line) >= maxLine })
	draft := filepath.Join(l.Dir, "draft.jsa")
	l.Command(j.Java, "-cp", j.ClassPath, "-Xshare:dump", "-XX:SharedClassListFile="+l.WriteFile("classes", strings.Join(lines, "")), "-XX:SharedArchiveFile="+draft)
	l.copyAtomically(draft, j.cached(l))
	l.copyAtomically(draft, archive)
}

// name changes when Java is upgraded.
func (j JVM) name() string {
	var built time.Time
	if info, err := os.Stat(j.Java); err == nil {
		built = info.ModTime()
	}
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Append(nil, j, built.Unix())))
}

func (j JVM) cached(l *Lab) string {
	cache, err := os.UserCacheDir()
	l.Must(err)
	return filepath.Join(cache, "replicante-classes", j.name()+".jsa")
}

// archive returns the path of the servers' archive, and fetches it from the cache if it can. The caller holds the lock of archives.
func (j JVM) archive(l *Lab) (path string, exists bool) {
	if archives.dir == "" {
		archives.dir = testenv.SharedDir(l, "classes-")
		l.Must(os.Chmod(archives.dir, 0o755))
	}
	path = filepath.Join(archives.dir, j.name()+".jsa")
	if _, err := os.Stat(path); err == nil {
		return path, true
	}
	if _, err := os.Stat(j.cached(l)); err != nil {
		return path, false
	}
	l.copyAtomically(j.cached(l), path)
	return path, true
}

func (l *Lab) copyAtomically(from, to string) {
	draft := fmt.Sprint(to, ".", os.Getpid())
	l.Command("install", "-D", "-m", "644", from, draft)
	l.Must(os.Rename(draft, to))
}
