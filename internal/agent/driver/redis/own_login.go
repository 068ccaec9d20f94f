package redis

import (
	"cmp"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// anyVersion reads the settings that all supported releases have, for a server that has not told its version.
var anyVersion = conf.Version{Major: 7}

// usualFiles are where packages and their users put the files of servers and Sentinels.
var usualFiles = []string{"/etc/redis/*.conf", "/etc/valkey/*.conf", "/etc/redis*.conf", "/usr/local/etc/redis/*.conf", "/usr/local/etc/redis*.conf"}

// findFiles reads the files of a process without asking it. A server overwrites its command line, so without a unit, the file is the
// first of the usual ones that has the process's port. The result is empty if there is none.
func findFiles(p *needs.Process) *conf.Files {
	if args := p.Next.Args; len(args) > 0 && (p.Defined || strings.HasSuffix(args[0], ".conf")) {
		start := conf.Start{Version: anyVersion, View: p.View, Dir: p.Next.Dir, Options: args}
		if !strings.HasPrefix(args[0], "-") {
			start.File, start.Options = args[0], args[1:]
		}
		return conf.Read(start)
	}
	own, _, _ := machine.Listeners(p.PID) // after an error, no file matches
	for _, pattern := range slices.Concat(wrappersFiles(p), usualFiles, []string{filepath.Join(p.Now.Dir, "*.conf"), filepath.Join(p.Now.Dir, "../*.conf")}) {
		for _, path := range p.View.Glob(pattern) {
			files := conf.Read(conf.Start{Version: anyVersion, View: p.View, File: path})
			ports := []string{cmp.Or(files.FirstWord("port"), "6379"), files.FirstWord("tls-port")}
			if len(files.Paths) > 0 && slices.ContainsFunc(own, func(at netip.AddrPort) bool { return slices.Contains(ports, strconv.Itoa(int(at.Port()))) }) {
				return files
			}
		}
	}
	return &conf.Files{}
}

var serverWithFile = regexp.MustCompile(`(?m)^[^#\n]*(?:redis|valkey)-(?:server|sentinel)["']?\s+["']?(/[\w./@-]+)["']?(?:\s|$)`)

// wrappersFiles returns where a script that a unit starts may have the server's file: in the script's own words, or in a runtime directory.
func wrappersFiles(p *needs.Process) (patterns []string) {
	const maxFiles = 10
	if p.Definition == nil {
		return nil
	}
	for _, command := range p.Definition.Start {
		script, _, _ := p.View.ReadFile(command.Program) // a program may be too large
		for _, found := range serverWithFile.FindAllStringSubmatch(strings.Join(command.Args, " ")+"\n"+string(script), maxFiles) {
			patterns = append(patterns, found[1])
		}
	}
	for _, dir := range p.Definition.Runtime {
		patterns = append(patterns, filepath.Join(dir, "*.conf"))
	}
	return patterns
}

// ownLogin implements driver.Kind.OwnLogin.
func ownLogin(p *needs.Process) driver.OwnLogin {
	files := findFiles(p)
	login := driver.OwnLogin{Keys: map[string]string{}}
	login.Password, _ = files.Last("requirepass")
	users, complete := files.Users()
	// The rules of the user default decide, unless CONFIG REWRITE has only repeated requirepass in them.
	_, overridden := files.RejectsPassword(login.Password)
	acl, _ := files.Last("aclfile")
	login.Certain = p.Defined && p.Container() == nil && complete && len(files.Paths) > 0 &&
		(users["default"] == nil || acl == "" && !overridden && slices.Contains(users["default"], "on"))
	for _, rule := range users["default"] { // these rules override requirepass
		if password, plain := strings.CutPrefix(rule, ">"); plain {
			login.Password = password
		}
	}
	files.Each("rename-command", func(args []string, _ conf.Place) {
		if len(args) == 2 && args[1] != "" {
			login.Keys["renamed_commands."+strings.ToUpper(args[0])] = args[1]
		}
	})
	if values := files.Settings(); values.UsesTLS() {
		login.Certificate, login.Key = values.Path("tls-cert-file"), values.Path("tls-key-file")
	}
	return login
}

// otherPassword returns the harm of a server that has refused the certain login in its own files with this error, or nil.
func otherPassword(own driver.OwnLogin, err error) *record.Harm {
	const advice = "If CONFIG SET has changed the password, run CONFIG REWRITE, or write it into the file. Otherwise undo the edit of the file. See docs/tasks/rotate.md."
	switch {
	case !own.Certain || err == nil || !strings.Contains(err.Error(), "WRONGPASS") && !strings.Contains(err.Error(), "NOAUTH"):
		return nil
	case own.Password == "":
		return &record.Harm{Kind: record.HarmStopsWrites, Setting: "requirepass", Advice: advice,
			Cause: "It demands a password, and its files have none. After a restart, it would admit anybody, and answer each login with an error."}
	}
	return &record.Harm{Kind: record.HarmStopsWrites, Setting: "requirepass", Advice: advice,
		Cause: "It rejects the requirepass in its own files. After a restart, it would reject all clients that have the present password."}
}
