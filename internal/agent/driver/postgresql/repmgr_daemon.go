package postgresql

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/handover"
)

// This file reads, pauses and resumes the repmgrd of the node's own server. See repmgr.go for the protocol.

// The kinds of request. None has a body.
const (
	kindDescribe = "repmgr.describe"                       // returns a daemon
	kindPause    = wire.MemberOrderPrefix + "repmgr_pause" // pauses the daemon for the sender
	kindRemind   = "repmgr.remind"                         // calls resume(), and returns why the daemon is still paused, or ""
	kindNeed     = "repmgr.need"                           // returns the primary's need
)

// consultTimeout limits the work on one request.
const consultTimeout = 5 * time.Second

// Consult implements driver.Consulter.
func (p *postgresql) Consult(ctx context.Context, from, kind string, _ []byte) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, consultTimeout)
	defer cancel()
	switch r := p.repmgr; kind {
	case kindDescribe:
		d, err := r.describe(ctx)
		for i := 0; err == nil && i < len(d.Nodes); i++ {
			d.Nodes[i].Address = ""
		}
		return d, err
	case kindPause:
		return nil, r.pause(ctx, ownPause{Primary: from})
	case kindRemind:
		var why string // an error would mean that the agent does not answer
		if err := r.resume(ctx); err != nil {
			why = err.Error()
		}
		return why, nil
	case kindNeed:
		return r.need(ctx)
	}
	return nil, nil
}

// ownPause is the value of notePause.
type ownPause struct {
	ForOwnServer bool   `json:"for_own_server,omitempty"`
	Primary      string `json:"primary,omitempty"` // otherwise, the node that has asked for the pause
	File         string `json:"file,omitempty"`    // the path of repmgr.conf; may be empty
}

func (r *repmgr) ownPause() (pause ownPause, found bool) {
	found = json.Unmarshal([]byte(r.get(notePause)), &pause) == nil
	return pause, found
}

// plainPath matches a path that a shell takes as it is.
var plainPath = regexp.MustCompile(`^/[\w./@+-]+$`)

// command resumes all daemons that it can reach.
func (p ownPause) command() string {
	if plainPath.MatchString(p.File) {
		return "repmgr -f " + p.File + " service unpause"
	}
	return "repmgr service unpause"
}

// databasesQuery lists the databases, with the likeliest to have repmgr's extension first.
const databasesQuery = `SELECT json_agg(datname ORDER BY EXISTS (SELECT FROM pg_stat_activity WHERE datid = d.oid AND application_name = 'repmgr') DESC,
 datname <> 'repmgr', datname) FROM pg_database d WHERE datallowconn AND NOT datistemplate AND datconnlimit <> -2`

// daemonQuery reads the extension's shared memory, whose functions return NULL unless the library was preloaded. The daemon looks there before
// it fails over. A start of the server clears that memory, and the daemon restores the pause from the file when it connects again.
// That file ends with a zero byte.
const daemonQuery = `SELECT json_build_object('ID', repmgr.get_local_node_id(), 'Paused', repmgr.repmgrd_is_paused(),
 'Running', repmgr.repmgrd_is_running(), 'LastSeen', repmgr.get_upstream_last_seen(),
 'Saved', split_part(encode(pg_read_binary_file('pg_stat/repmgrd_state.txt', 0, 64, true), 'escape'), chr(92), 1),
 'Nodes', (SELECT json_agg(json_build_object('id', node_id, 'name', node_name, 'type', type, 'active', active, 'Conninfo', conninfo, 'File', config_file)
   ORDER BY node_id) FROM repmgr.nodes))`

// daemonAnswer is the result of daemonQuery.
type daemonAnswer struct {
	ID       int // below 1 until the daemon has connected to this process of the server
	Paused   *bool
	Running  bool
	LastSeen int    // whole seconds since the daemon last reached its upstream server, or -1
	Saved    string // "ID:1" if the pause survives a restart of the server
	Nodes    []struct {
		repmgrNode
		Conninfo, File string
	}
}

// daemon interprets the answer of a server.
func (a *daemonAnswer) daemon(own *server) *daemon {
	d := &daemon{ID: max(a.ID, 0), Name: own.name(), System: own.System, Standby: own.Standby, Absent: a.Paused == nil,
		running: a.Running, lastSeen: a.LastSeen}
	for _, n := range a.Nodes {
		if addresses := parseConninfo(n.Conninfo).addresses; len(addresses) == 1 {
			n.Address = addresses[0]
		}
		d.Nodes = append(d.Nodes, n.repmgrNode)
		// repmgr requires a standby's application_name to be its node_name.
		if n.ID == a.ID || a.ID < 1 && (own.Standby && n.Name == own.name() || !own.Standby && n.Type == primaryNode && n.Active) {
			d.ID, d.Name, d.file = n.ID, n.Name, n.File
		}
	}
	saved := a.Saved == fmt.Sprintf("%d:1", d.ID)
	d.Paused = !d.Absent && (*a.Paused || a.ID < 1 && saved)
	d.unsaved = d.Paused && a.ID > 0 && !saved
	return d
}

// inDatabase returns the configuration for a login to another database.
func inDatabase(c driver.Config, database string) driver.Config {
	options := map[string]string{}
	maps.Copy(options, c.Options)
	options["database"] = database
	c.Options = options
	return c
}

// logIn returns the administrator's client for the database that has repmgr's extension. The client is nil if none has it.
func (r *repmgr) logIn(ctx context.Context) (_ *pg.Client, database string, err error) {
	const advice = "add the line `local all postgres peer` to its pg_hba.conf, and reload it"
	var login driver.LazyLogin
	if r.config.HandOver != nil {
		login = r.config.HandOver.Admin
	}
	a, err := r.openAdmin(ctx, login)
	if err != nil {
		return nil, "", err
	}
	var databases []string
	answer, err := r.own().Run(ctx, databasesQuery)
	if err == nil {
		err = json.Unmarshal(answer, &databases)
	}
	for _, database := range databases {
		client := pg.NewClient(inDatabase(a.config, database), a.Address)
		found, failure := client.Run(ctx, "SELECT current_setting('is_superuser') FROM pg_extension WHERE extname = 'repmgr'")
		if string(found) == "on" {
			return client, database, nil
		}
		client.Close()
		if len(found) > 0 {
			return nil, "", new(handover.Refusal("%s is no superuser", a.config.User).Advise("give the server's system user a superuser of the same name"))
		}
		if problem, is := errors.AsType[*handover.Problem](refusalOf(failure, advice)); is {
			failure = new(handover.Refusal("its login at the server's socket fails: %s", problem.Cause).Advise(advice))
		}
		err = cmp.Or(err, failure)
	}
	return nil, "", err
}

// withDaemon calls do() with the state of the own daemon. The function set() pauses or resumes it. The caller must hold r.pausing.
func (r *repmgr) withDaemon(ctx context.Context, do func(d *daemon, set func(paused bool) error) error) error {
	own, err := readServer(ctx, r.own())
	if err != nil {
		return err
	}
	var found daemonAnswer
	client, database, err := r.logIn(ctx)
	if client != nil {
		defer client.Close()
		var answer []byte
		if answer, err = client.Run(ctx, daemonQuery); err == nil {
			err = json.Unmarshal(answer, &found)
		}
	}
	d := found.daemon(own)
	_, d.Ours = r.ownPause()
	d.database = database
	switch problem, lasting := errors.AsType[*handover.Problem](err); {
	case lasting:
		d.Absent, d.Unread, d.Refusal = false, true, problem
	case err != nil:
		return err
	case !r.config.TakesPart:
		d.Refusal = new(handover.Refusal("its agent may not pause it").Advise("add hand_over to datastore.allow there"))
	}
	return do(d, func(paused bool) error {
		_, err := client.Run(ctx, fmt.Sprintf("SELECT repmgr.repmgrd_pause(%t)", paused))
		return err
	})
}

func (r *repmgr) describe(ctx context.Context) (found *daemon, err error) {
	r.pausing.Lock()
	defer r.pausing.Unlock()
	err = r.withDaemon(ctx, func(d *daemon, _ func(bool) error) error {
		found = d
		if !d.Unread {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.known.Database, r.known.Others = d.database, d.watchers()
		}
		return nil
	})
	return found, err
}

// pause pauses the own daemon, unless a person has done so.
func (r *repmgr) pause(ctx context.Context, pause ownPause) error {
	r.pausing.Lock()
	defer r.pausing.Unlock()
	return r.withDaemon(ctx, func(d *daemon, set func(bool) error) error {
		switch {
		case !d.needsPause():
			return nil
		case d.Refusal != nil:
			return d.Refusal
		}
		pause.File = d.file
		text, _ := json.Marshal(pause) // cannot fail
		if err := r.config.Notes.Set(notePause, string(text)); err != nil {
			return err
		}
		return set(true)
	})
}

// resume ends the pause of the own daemon if this agent has begun it. It returns why that pause has to go on, or nil.
//
// It holds the lock while it asks the primary's agent. So the request for a new pause either has been announced in that answer, or waits.
func (r *repmgr) resume(ctx context.Context) error {
	if r.get(notePause) == "" {
		return nil
	}
	r.pausing.Lock()
	defer r.pausing.Unlock()
	pause, paused := r.ownPause()
	if !paused {
		return nil
	}
	err := r.withDaemon(ctx, func(d *daemon, set func(bool) error) error {
		switch {
		case d.Unread:
			return d.Refusal
		case d.Absent, !d.Paused && d.ID != 0: // a person has resumed it, or the agent has died between its note and the change
			return nil
		case d.unsaved: // it was paused before it had connected
			if err := set(true); err != nil {
				return err
			}
		}
		n, err := r.askNeed(ctx, pause)
		if err == nil {
			err = d.mayResume(n)
		}
		if err != nil {
			return err
		}
		return set(false)
	})
	if err != nil {
		return err
	}
	return r.config.Notes.Set(notePause, "")
}

// need is the answer of the primary's agent to the question whether a pause may end.
type need struct {
	Over   bool    `json:"over"`
	Uptime float64 `json:"uptime"` // the primary's, in seconds
}

func (r *repmgr) need(ctx context.Context) (need, error) {
	own, err := readServer(ctx, r.own())
	if err != nil {
		return need{}, errors.New("the primary is not back")
	}
	return need{Over: r.get(noteStopping) == "", Uptime: own.Uptime}, nil
}

func (r *repmgr) askNeed(ctx context.Context, pause ownPause) (n need, err error) {
	if pause.ForOwnServer {
		return r.need(ctx)
	}
	answers, err := r.ask(ctx, kindNeed, pause.Primary)
	if err != nil {
		return n, err
	}
	if at := slices.IndexFunc(answers, func(a wire.MemberAnswer) bool { return a.Error == "" }); at >= 0 {
		err = json.Unmarshal(answers[at].Body, &n)
		return n, err
	}
	return n, fmt.Errorf("the agent of %s does not confirm that its server is back", pause.Primary)
}
