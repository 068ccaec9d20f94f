package redis

import (
	"bufio"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// This file reads the append-only files. Only the names of commands and the version of a format come out of them.

// manifestOf returns the path of the list of the append-only files. Before Redis 7 there is no list, and it returns the only file.
func manifestOf(settings conf.Values) (path string, isList bool) {
	if name := settings["appenddirname"].Text; name != "" {
		return filepath.Join(settings["dir"].Text, name, settings["appendfilename"].Text+".manifest"), true
	}
	return settings.Path("appendfilename"), false
}

// journalFiles returns the append-only files in the order in which a start reads them. The server appends to the last one.
func journalFiles(view machine.View, settings conf.Values) (paths []string) {
	manifest, isList := manifestOf(settings)
	if !isList {
		return []string{manifest}
	}
	text, _, _ := view.ReadFile(manifest) // the needs have that file
	for line := range strings.Lines(string(text)) {
		// A name with special characters has quotes, and the type h marks a file that is obsolete.
		if words := strings.Fields(line); len(words) >= 6 && words[0] == "file" && !strings.Contains(words[1], `"`) && words[4] == "type" && words[5] != "h" {
			paths = append(paths, filepath.Join(filepath.Dir(manifest), words[1]))
		}
	}
	return paths
}

// keepsJournal reports whether the next start reads the append-only files that the server has now.
func (p *prediction) keepsJournal(next conf.Values) bool {
	return p.own.Info.is("aof_enabled") && next["appendonly"].Text == "yes" && !p.differs("dir") && !p.differs("appenddirname") && !p.differs("appendfilename") &&
		p.own.refusesToExit() == nil
}

// judgeJournal finds a command in the append-only files that an edit of rename-command takes from the next start.
func (p *prediction) judgeJournal(outcome conf.Outcome) {
	if !p.keepsJournal(p.next) || !p.files.Changed.After(p.launch.process.Started) {
		return
	}
	for _, path := range journalFiles(p.launch.View, p.next) {
		names, _ := machine.Read(p.launch.View, path, func(file *os.File, _ fs.FileInfo) ([]string, error) { return commandsIn(file), nil }) // the needs have that file
		if at := slices.IndexFunc(names, outcome.Lacks); at >= 0 {
			what := "a command under a name that no rename-command gives any more" // that name is a secret
			if place, renamed := outcome.Renamed[names[at]]; renamed && conf.IsCommand(names[at]) {
				what = fmt.Sprintf("the command %s, which %s renames", strings.ToUpper(names[at]), place)
			}
			p.harm(record.HarmAgainstData, "rename-command", "It could not load its append-only file, because that has "+what+".",
				"Undo that change. Or run BGREWRITEAOF once no client uses that name any more.")
			return
		}
	}
}

// commandsIn returns the names of the commands at the beginning of an append-only file, in lower case. It returns none for a dump.
func commandsIn(file io.Reader) (names []string) {
	const maxBytes, longestName, maxNames = 16 << 20, 200, 1000
	in := bufio.NewReader(io.LimitReader(file, maxBytes))
	count := func(sign byte) int {
		line, err := in.ReadSlice('\n')
		for err == nil && line[0] == '#' { // a timestamp
			line, err = in.ReadSlice('\n')
		}
		if err != nil || line[0] != sign {
			return -1
		}
		n, err := strconv.Atoi(strings.TrimSpace(string(line[1:])))
		if err != nil {
			return -1
		}
		return n
	}
	for words := count('*'); words > 0 && len(names) < maxNames; words = count('*') {
		for i := range words {
			size := count('$')
			if size < 0 || size > maxBytes || i == 0 && size > longestName {
				return names
			}
			if i == 0 {
				if name, err := in.Peek(size); err == nil && !slices.Contains(names, strings.ToLower(string(name))) {
					names = append(names, strings.ToLower(string(name)))
				}
			}
			_, _ = in.Discard(size + len("\r\n")) // after an error, the next count fails
		}
	}
	return names
}

// formatOf returns the version of the dump with which a file begins, or 0.
func formatOf(view machine.View, path string) int {
	header, _ := machine.Read(view, path, func(file *os.File, _ fs.FileInfo) ([]byte, error) {
		return io.ReadAll(io.LimitReader(file, int64(len("REDIS0009"))))
	})
	for _, product := range []string{"REDIS", "VALKEY"} {
		if digits, found := strings.CutPrefix(string(header), product); found {
			format, _ := strconv.Atoi(digits)
			return format
		}
	}
	return 0
}
