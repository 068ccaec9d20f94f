package redis

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/agent/internal/driver/redis/conf"
	"github.com/replicante-io/playbooks/agent/internal/machine"
)

// launch says how the server will be started the next time.
type launch struct {
	conf.Start
	// hidden says why the command line may have more options than Start lists. It is empty if the options are known.
	hidden string
	// inferred is true if only the size of the command line shows that it has no options.
	inferred bool
}

func (s *server) version() conf.Version {
	valkey := s.Info.text("valkey_version")
	return conf.ParseVersion(cmp.Or(valkey, s.Info.text("redis_version")), valkey != "")
}

func (s *server) pid() int { return int(s.Info.number("process_id")) }

var errOtherFiles error = driver.UnableError("the agent does not see the server's process or files; the server may run in a container")

// findLaunch takes the command line from the server's unit, or else from its process. It fails unless the server sees the same files
// as the agent.
func (r *redis) findLaunch(ctx context.Context, own *server) (launch, error) {
	pid, program := own.pid(), filepath.Base(own.Info.text("executable"))
	if name := machine.Name(pid); name == "" || !strings.HasPrefix(program, name) || machine.HasOtherRoot(pid) {
		return launch{}, errOtherFiles
	}
	if unit := cmp.Or(r.config.Unit, machine.Service(pid)); unit != "" && r.config.Systemd != nil {
		command, err := r.config.Systemd.Command(ctx, unit)
		if err == nil && command.PID == pid && len(command.Args) > 0 && filepath.Base(command.Args[0]) == program {
			l := launchWith(own, command.Args[1:], command.Dir)
			if command.Stale {
				l.hidden = "the files of unit " + unit + " have changed; run systemctl daemon-reload"
			}
			if !strings.Contains(strings.Join(command.Args, " "), "$") {
				return l, nil
			}
		}
	}
	args, size := machine.CommandLine(pid)
	return launchOfProcess(own, args, size), nil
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
