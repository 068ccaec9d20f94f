package patroni

import (
	"context"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/needs"
)

// listNeeds returns what the next starts of PostgreSQL and of Patroni need. A run restarts only PostgreSQL, but a reboot restarts both.
func (p *patroni) listNeeds(ctx context.Context, next *pg.Prediction, postmaster int, standby bool) (lists []needs.List) {
	pid, _ := p.config.Listener(p.config.Address) // after an error the PID is 0, which is no process
	manager, unseen := p.config.Process(ctx, pid)
	if process, err := p.config.Process(ctx, postmaster); err == nil {
		if unseen == nil {
			process.Definition = manager.Definition
		}
		l := next.ListNeeds(process, standby)
		l.Managed = true
		if len(l.Data) == 0 {
			at, dir := needs.Place{Setting: "data_dir"}, process.Now.Dir
			l.Data = append(l.Data, needs.Data{Place: at, Dir: dir, Marker: "global/pg_control", CopiesBack: true})
			l.Want(at, dir, needs.Directory)
		}
		lists = append(lists, l)
	}
	if unseen != nil {
		return lists
	}
	l := needs.List{Process: manager, Companion: "Patroni"}
	if at := slices.IndexFunc(manager.Next.Args, isConfigFile); at >= 0 {
		file := manager.Next.Path(manager.Next.Args[at])
		l.Files = []string{file}
		l.Paths = append(l.Paths, needs.Path{Place: needs.Place{Setting: "patroni"}, Path: file, What: "the configuration file"})
		if text, _, err := manager.View.ReadFile(file); err == nil && manager.Edited(file) && !flatyaml.Valid(text) {
			l.Faults = append(l.Faults, needs.Fault{Place: needs.Place{Setting: "patroni", File: file}, Cause: file + " is not valid YAML", Advice: "correct that file"})
		}
	}
	return append(lists, l)
}

func isConfigFile(arg string) bool {
	return strings.HasSuffix(arg, ".yml") || strings.HasSuffix(arg, ".yaml")
}
