package watched

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// These limits apply to the files of one pattern.
const (
	maxFiles = 200
	maxBytes = 16 << 20
)

// content describes the files that match one pattern.
type content struct {
	files []string
	// stamp changes whenever a file is written or replaced, whereas hash changes only with the content.
	stamp, hash string
	changed     time.Time // the latest change of any file, of a link to it, or of the list of files
	hashed      time.Time
	err         error
}

func isGlob(pattern string) bool { return strings.ContainsAny(pattern, "*?[") }

// read describes the files of a pattern. It reuses the cached hash if no file has been touched.
func read(pattern string, cached content) content {
	now := stat(pattern)
	// File times are coarse, so a write just after the hash was computed can leave the stamp unchanged.
	const resolution = time.Second
	switch {
	case now.err != nil:
		return now
	case now.stamp == cached.stamp && cached.err == nil && cached.hashed.Sub(cached.changed) > resolution:
		now.hash, now.hashed = cached.hash, cached.hashed
		return now
	}
	now.hashed = time.Now()
	now.hash, now.err = hash(now.files)
	if after := stat(pattern); after.stamp != now.stamp { // the hash may be of newer content than the stamp says
		now.stamp, now.changed = now.hashed.String(), time.Now()
	}
	return now
}

// shellOnly matches what a shell expands and Glob does not: {a,b}, {1..3}, and classes such as [[:digit:]].
var shellOnly = regexp.MustCompile(`\{[^{}]*(,|\.\.)[^{}]*\}|\[:\w+:\]`)

func glob(pattern string) ([]string, error) {
	return filepath.Glob(strings.ReplaceAll(pattern, "[!", "[^"))
}

func stat(pattern string) (c content) {
	c.files, c.err = glob(pattern)
	if len(c.files) > maxFiles {
		return content{err: fmt.Errorf("%s matches more than %d files", pattern, maxFiles)}
	}
	if isGlob(pattern) || len(c.files) == 0 {
		c.noteFolder(filepath.Dir(pattern))
	}
	stamp := sha256.New()
	for _, file := range c.files {
		info, err := os.Stat(file)
		if err != nil {
			return content{err: err}
		}
		c.noteChange(info)
		c.noteLinks(file)
		fmt.Fprintln(stamp, file, info.Sys().(*syscall.Stat_t).Ino, info.Size(), changeTime(info).UnixNano())
	}
	c.stamp = fmt.Sprintf("%x", stamp.Sum(nil))
	return c
}

// noteFolder accounts for removed files. It also reports an unreadable folder, which Glob treats as empty.
func (c *content) noteFolder(path string) {
	folder, err := os.OpenFile(path, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		c.err = err
		return
	}
	defer folder.Close()
	if info, err := folder.Stat(); err == nil {
		c.noteChange(info)
	}
}

// noteLinks accounts for the symbolic links in a path, because a link can be switched to an old file.
func (c *content) noteLinks(path string) {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if info, err := os.Lstat(path); err == nil && info.Mode()&os.ModeSymlink != 0 {
			c.noteChange(info)
		}
	}
}

func (c *content) noteChange(info os.FileInfo) {
	if at := changeTime(info); at.After(c.changed) {
		c.changed = at
	}
}

// changeTime returns a file's ctime. Unlike the mtime, it cannot be preserved by a copy.
func changeTime(info os.FileInfo) time.Time {
	return time.Unix(info.Sys().(*syscall.Stat_t).Ctim.Unix())
}

func hash(files []string) (string, error) {
	sum, size := sha256.New(), 0
	for _, path := range files {
		text, _, err := machine.ReadFile(path)
		if err != nil {
			return "", err
		}
		size += len(text)
		if size > maxBytes {
			return "", fmt.Errorf("the files in %s are larger than %d MiB together", filepath.Dir(path), maxBytes>>20)
		}
		fmt.Fprintf(sum, "%q %d %s", path, len(text), text)
	}
	return fmt.Sprintf("%x", sum.Sum(nil)), nil
}
