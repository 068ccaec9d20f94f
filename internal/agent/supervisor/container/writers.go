package container

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// otherWriter names somebody who can change what a path leads to, and who may not use the engine at a socket. It returns "" if there is
// nobody. Whoever writes a Compose file can become root by it.
func otherWriter(path, socket string) string {
	engineGroup := 0
	if info, err := os.Stat(socket); err == nil && info.Mode()&0o020 != 0 {
		engineGroup = int(info.Sys().(*syscall.Stat_t).Gid)
	}
	resolved, _ := filepath.EvalSymlinks(path) // the file may be missing
	for _, step := range []string{path, resolved} {
		for exists := false; filepath.IsAbs(step) && step != "/"; step = filepath.Dir(step) {
			info, err := os.Lstat(step)
			if err != nil {
				continue
			}
			stat := info.Sys().(*syscall.Stat_t)
			owner, group := machine.User{UID: int(stat.Uid)}, int(stat.Gid)
			// In a directory such as /tmp, others can only add what is missing.
			kept := info.Mode()&fs.ModeSymlink != 0 || exists && info.Mode()&fs.ModeSticky != 0
			exists = true
			switch {
			case owner.UID != 0 && (engineGroup == 0 || !slices.Contains(owner.ListedGroups(), engineGroup)):
				return "the user " + machine.UserName(owner.UID)
			case kept:
			case info.Mode()&0o002 != 0:
				return "every user"
			case info.Mode()&0o020 != 0 && machine.ACL(step) != nil:
				return "whoever the ACL of " + step + " names"
			case info.Mode()&0o020 != 0 && group != 0 && group != engineGroup && machine.GroupName(group) != machine.UserName(owner.UID):
				return "the group " + machine.GroupName(group)
			}
		}
	}
	return ""
}

var (
	includeKey = regexp.MustCompile(`(?m)^["']?include["']?\s*:|[{,]\s*["']?include["']?\s*:`)
	extendsKey = regexp.MustCompile(`(?m)^[^#\n]*\bextends["']?\s*:`)
	fileKey    = regexp.MustCompile(`(?m)^[^#\n]*\bfile["']?\s*:`)
)

// namesOtherFiles reports whether the text of a Compose file may take services from another file.
func namesOtherFiles(text string) bool {
	text = strings.TrimPrefix(text, "\ufeff")
	return includeKey.MatchString(text) || extendsKey.MatchString(text) && fileKey.MatchString(text)
}
