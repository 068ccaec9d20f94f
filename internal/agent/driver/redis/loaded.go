package redis

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/record"
)

// A server does not tell the driver its ACL rules, its renamed commands or the arguments of its modules. So the driver remembers which
// of these lines the server has loaded, and a prediction says if the files have other lines now.

// loaded describes the opaque parts of the configuration that one process has in effect.
type loaded struct {
	RunID string
	Parts map[string]loadedPart // by directive
}

type loadedPart struct {
	AtStart string `json:",omitempty"` // the digest at the start; empty if the files have changed before the driver saw them
	Synced  string `json:",omitempty"` // the digest after the server has last written or reloaded the lines
	Syncs   int64  `json:",omitempty"` // how often the server has done so
}

// syncCommands are the commands after which a part of the files matches the running server.
var syncCommands = map[string][]string{"user": {"config|rewrite"}, "loadmodule": {"config|rewrite"}, "aclfile": {"acl|save", "acl|load"}}

// clockStep is added to the start of a process, which the kernel rounds down.
const clockStep = 20 * time.Millisecond

// with returns what is known after the files have been read. Read the server's statistics of commands before the files, so that the files
// are never older than the last rewrite that was counted.
func (l loaded) with(own *server, started *time.Time, parts []conf.Opaque) loaded {
	if len(parts) == 0 {
		return l
	}
	next := loaded{RunID: own.Info.text("run_id"), Parts: map[string]loadedPart{}}
	for _, part := range parts {
		var known loadedPart
		if l.RunID == next.RunID {
			known = l.Parts[part.Directive]
		}
		// The first digest stays. While an editor truncates a file, a reader can see it empty with its old time of change.
		if known.AtStart == "" && started != nil && part.Changed.Before(started.Add(clockStep)) {
			known.AtStart = part.Digest
		}
		syncs := own.successes(syncCommands[part.Directive]...)
		if syncs > known.Syncs && part.ByServer {
			known.Synced = part.Digest
		}
		known.Syncs = syncs
		next.Parts[part.Directive] = known
	}
	return next
}

// lacks reports whether the part may differ from what the server has in effect.
func (l loaded) lacks(part conf.Opaque) bool {
	known := l.Parts[part.Directive]
	return part.Digest != known.AtStart && part.Digest != known.Synced && (part.File != "" || known.AtStart+known.Synced != "")
}

var opaqueNames = map[string]string{"user": "ACL rules", "aclfile": "ACL rules", "rename-command": "renamed commands", "loadmodule": "modules"}

// reportOpaque reports the opaque lines that the running server may not have loaded.
func (p *prediction) reportOpaque(l loaded, started *time.Time) {
	parts := p.files.Opaque()
	l = l.with(p.own, started, parts)
	for _, part := range parts {
		if l.lacks(part) {
			p.addNotChecked("the %s in %s may have changed since the server started, and the agent cannot validate them", opaqueNames[part.Directive], cmp.Or(part.File, p.launch.File))
		}
	}
}

// reportUnsavedUsers reports the users that ACL SETUSER has made or changed only at run time.
func (r *redis) reportUnsavedUsers(ctx context.Context, p *prediction) {
	commands := p.own.successes("acl|setuser", "acl|deluser")
	saved, complete := p.files.Users()
	if !complete || commands == 0 && p.own.calls("acl") == 0 { // before Redis 7, all ACL commands have one counter
		return
	}
	running, err := r.own().ACLUsers(ctx).Result() // the driver's usual rights lack this command
	unsaved := slices.ContainsFunc(running, func(name string) bool { return saved[name] == nil && name != "default" })
	switch written := p.own.successes("config|rewrite", "acl|save", "acl|load") > 0; {
	case unsaved, err != nil && commands > 0 && len(saved) == 0 && !written:
		p.report.Changes = append(p.report.Changes, record.SettingChange{Name: "ACL users", Hidden: true, AfterUnknown: true})
	case commands > 0 && !written:
		p.addNotChecked("whether the files have the rules that ACL SETUSER has set; add them to the files, or run ACL SAVE, if they lack them")
	}
}
