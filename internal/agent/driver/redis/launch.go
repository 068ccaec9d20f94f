package redis

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// launch says how the server will be started the next time.
type launch struct {
	conf.Start
	process *needs.Process
	// hidden says why the command line may have more options than Start lists. It is empty if the options are known.
	hidden string
	// password is a new requirepass among such options, or "".
	password string
	// inferred is true if only the size of the command line shows that it has no options.
	inferred bool
}

func (s *server) version() conf.Version {
	valkey := s.Info.text("valkey_version")
	return conf.ParseVersion(cmp.Or(valkey, s.Info.text("redis_version")), valkey != "")
}

func (s *server) pid() int { return int(s.Info.number("process_id")) }

var errOtherFiles error = driver.UnableError("the agent does not see the server's process or files; it may run in a container that the agent cannot ask about")

// knownProcess is the process behind one run of a server.
type knownProcess struct {
	runID   string
	process machine.Process
	view    machine.View
}

// process returns the process that serves the server's address, or the zero value. It does not simply trust the PID in INFO, because
// a process that only looks like a server could name one of root. That PID counts only behind a proxy of root or of the same user.
func (r *redis) process(own *server) knownProcess {
	if known := r.known.Load(); known != nil && known.runID == own.Info.text("run_id") && (known.process.PID == 0 || known.process.Runs()) {
		return *known
	}
	pid, _ := r.config.Listener(r.config.Address) // after an error the PID is 0
	if name := machine.Name(own.pid()); pid != own.pid() && machine.ContainerOf(pid) == (machine.Container{}) && name != "" && strings.HasPrefix(filepath.Base(own.Info.text("executable")), name) {
		holder, unseen := machine.UserOf(pid)
		named, _ := machine.UserOf(own.pid())
		if os.Geteuid() != 0 || unseen == nil && !machine.InContainer(pid) && (holder.UID == 0 || holder.UID == named.UID) {
			pid = own.pid()
		}
	}
	known := knownProcess{runID: own.Info.text("run_id")}
	if view, err := machine.ViewOf(pid); err == nil {
		known.process, known.view = machine.Find(pid), view
	}
	r.known.Store(&known)
	return known
}

// findLaunch takes the command line from the server's unit, or else from its process. It fails unless the server sees the same files
// as the agent.
func (r *redis) findLaunch(ctx context.Context, own *server) (l launch, err error) {
	p, err := r.config.Process(ctx, r.process(own).process.PID)
	if err != nil || p.Hidden() || p.PID != own.pid() && p.Container() == nil {
		return l, errOtherFiles
	}
	if p.Defined {
		l = launchWith(own, p.Next.Args, p.Next.Dir)
		if p.Definition.Stale != "" {
			l.hidden = "the files of " + p.Definition.By.String() + " have changed; " + p.Definition.Stale
		} else if p.Container() != nil && p.Container().Redefined {
			l.hidden = "the arguments of its next container are unknown"
			if password := p.Container().NewFlags["--requirepass"]; !strings.Contains(password, "$") { // a shell may expand it
				l.password = password
			}
		}
	} else {
		args, size := machine.CommandLine(p.PID)
		l = launchOfProcess(own, args, size)
	}
	l.process, l.View = p, p.View
	return l, nil
}

func launchWith(own *server, args []string, dir string) launch {
	l := launch{Start: conf.Start{Version: own.version(), Options: args, Dir: dir}}
	if len(args) > 0 && !strings.HasPrefix(args[0], "-") {
		l.File, l.Options = args[0], args[1:]
		if dir == "" {
			l.File = own.Info.text("config_file")
		}
	}
	if slices.Contains(args, "-") {
		l.Options, l.hidden = nil, "the server reads settings from its standard input"
	}
	return l
}

// launchOfProcess assumes that the server will get the same command line again. By default, Redis overwrites its command line with
// a title. There were no options if the names of the program and of the file account for the original size.
func launchOfProcess(own *server, args []string, size int) launch {
	if own.Settings["set-proc-title"] == "no" && args[0] != "" {
		return launchWith(own, args[1:], "")
	}
	l := launch{Start: conf.Start{Version: own.version(), File: own.Info.text("config_file")}}
	program, _, _ := strings.Cut(args[0], " ")
	if executable := own.Info.text("executable"); filepath.Base(program) != filepath.Base(executable) {
		program = executable
	}
	if rest := size - len(program) - 1; l.File == "" {
		l.inferred = rest == 0
	} else if cut := len(l.File) + 1 - rest; cut >= 0 && cut < len(l.File) { // a relative name lacks the first directories
		l.inferred = cut == 0 || l.File[cut-1] == '/'
	}
	if !l.inferred {
		l.hidden = "the server hides its arguments; move them into its file, or write set-proc-title no there, which helps after its next restart"
	}
	return l
}
