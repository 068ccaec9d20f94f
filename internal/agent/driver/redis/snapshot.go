package redis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

var (
	errSettingsRefused error = driver.UnableError("the server refuses CONFIG GET; allow that command for the driver, under its usual name or a name in datastore.renamed_commands")
	errNoSettings            = errors.New("the server has not answered CONFIG GET")
)

// readStatistics reads all sections of INFO, including the statistics of commands.
func readStatistics(ctx context.Context, client *goredis.Client) (*server, error) {
	text, err := client.Info(ctx, "all").Result()
	if err != nil {
		return nil, err
	}
	const module = "\nmodule:name="
	builtIn := strings.Count(text, module+"vectorset,") + strings.Count(text, module+"lua,")
	return &server{Info: parseFields(text, "\n", ":"), modules: strings.Count(text, module) - builtIn}, nil
}

// readSettings reads all sections of INFO, and all settings.
func readSettings(ctx context.Context, client *goredis.Client) (*server, error) {
	s, err := readStatistics(ctx, client)
	if err != nil {
		return nil, err
	}
	s.Settings, err = client.ConfigGet(ctx, "*").Result()
	if isRefusal(err) {
		return nil, errSettingsRefused
	} else if err != nil { // an error of the protocol could quote a value
		return nil, errNoSettings
	}
	return s, nil
}

// calls returns how often the server has run the commands.
func (s *server) calls(commands ...string) (count int64) {
	for _, command := range commands {
		count += parseFields(s.Info["cmdstat_"+command], ",", "=").number("calls")
	}
	return count
}

// successes returns how often the server has run the commands without an error.
func (s *server) successes(commands ...string) int64 {
	count := s.calls(commands...)
	for _, command := range commands {
		count -= parseFields(s.Info["cmdstat_"+command], ",", "=").number("failed_calls")
	}
	return count
}

// values returns the settings in effect. The value of loadmodule is the number of modules.
func (s *server) values() conf.Values {
	values := conf.Running(s.version(), s.Settings)
	values["loadmodule"] = conf.Value{Text: strconv.Itoa(s.modules), Public: true}
	return values
}

// settingsOf hides the values that must stay on the node.
func settingsOf(values conf.Values) driver.Settings {
	settings := driver.Settings{}
	for name, v := range values {
		settings[name] = driver.Private(v.Text).At(v.File, v.Line)
		if v.Public {
			settings[name] = driver.Public(v.Text).At(v.File, v.Line)
		}
	}
	return settings
}

// state is the part of a snapshot that only Review reads.
type state struct {
	Role            role
	Data            data
	Source, Members []string // endpoints; nil if they are unknown
	Login           login    // set only for a replica that is not connected
	FollowsItself   bool
	Dump            string // changes when the server saves its RDB file; empty if the agent cannot see that file
}

const factState = "state"

// Snapshot implements driver.Snapshotter.
func (r *redis) Snapshot(ctx context.Context) (driver.Snapshot, error) {
	own, err := readSettings(ctx, r.own())
	if err != nil {
		return driver.Snapshot{}, err
	}
	if own.Info.is("loading") && !own.Info.is("master_sync_in_progress") {
		return driver.Snapshot{}, driver.ErrLoading
	}
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	values, now := own.values(), state{Role: r.returningRole(own, own.isPrimary()), Data: dataOf(own)}
	if own.isPrimary() || own.Info.is("cluster_enabled") {
		delete(values, "replicaof") // a change of the role is not a change of a setting
	} else {
		now.Source = r.endpoints(ctx, own.upstream())
	}
	if !own.isPrimary() && !own.streams() {
		now.Login, now.FollowsItself = r.tryLogin(ctx, own.upstream(), values), followsItself(ctx, r.config, values)
	}
	if r.sentinel != nil { // Sentinel decides the source
		delete(values, "replicaof")
	}
	now.Members, now.Dump = r.members(ctx, own), r.dumpStamp(own)
	encoded, err := json.Marshal(now)
	return driver.Snapshot{Settings: settingsOf(values), Facts: map[string]string{factState: string(encoded)}}, err
}

// dumpStamp returns the value of state.Dump.
func (r *redis) dumpStamp(own *server) string {
	known, dir := r.process(own), own.Settings["dir"]
	if known.process.PID == 0 || known.view.Missing(dir) || !filepath.IsAbs(dir) {
		return ""
	}
	switch info, err := known.view.Stat(filepath.Join(dir, own.Settings["dbfilename"])); {
	case err == nil:
		return fmt.Sprint(info.ModTime().UnixNano(), info.Size())
	case machine.IsAbsent(err):
		return "none"
	}
	return ""
}

// Review implements driver.Snapshotter.
func (r *redis) Review(before, after driver.Snapshot) (harms []record.Harm) {
	var was, is state
	if json.Unmarshal([]byte(before.Facts[factState]), &was) != nil || json.Unmarshal([]byte(after.Facts[factState]), &is) != nil {
		return nil
	}
	add := func(kind record.HarmKind, setting, cause, advice string) {
		harms = append(harms, record.Harm{Kind: kind, Setting: setting, Cause: cause, Advice: advice})
	}
	correct := func(setting string) string {
		return "Correct " + setting + " in the server's files, and on the running server."
	}
	if is.Role == asPrimary { // a replica can report the role of primary just after its start
		is.Role = was.Role
	}
	const rescue = "Copy its old data files to a safe place before the server overwrites them."
	evicted := was.Data.evictedBy(before.Settings, after.Settings, is.Role)
	switch name, empty := was.Data.hiddenBy(before.Settings, after.Settings), was.Data.cameBackEmpty(is.Data); {
	case is.Role != asPrimary: // a replica copies its primary's data
	case name != "" && (empty || is.Data.Keys < was.Data.Keys-was.Data.Expiring || name == "appendonly" && was.Data.AOF):
		add(record.HarmLosesData, name, "It has started with another value of "+name+", and has not loaded its latest data.", rescue)
	case empty:
		add(record.HarmLosesData, "", fmt.Sprintf("It has started empty, although it keeps its data on disk. Its number of keys was %d.", was.Data.Keys),
			"Read the server's log, and restore its data files.")
	case was.Data.SavesAtStop && !was.Data.AOF && was.Data.Writes > 0 && was.Dump != "" && was.Dump == is.Dump:
		add(record.HarmLosesData, "", fmt.Sprintf("It has not saved its data when it stopped, and has lost at least %d writes.", was.Data.Writes),
			"Find out what has killed the server, and give its stop more time, for example with TimeoutStopSec.")
	case evicted == "" && was.Data.lostMost(is.Data):
		add(record.HarmLosesData, "", fmt.Sprintf("It has come back with %d of its %d keys.", is.Data.Keys, was.Data.Keys),
			"Read the server's log, and restore its data files.")
	}
	if evicted != "" {
		add(record.HarmLosesData, evicted, fmt.Sprintf("It held %s, and has started with %s.", was.Data.size(), eviction(after.Settings, is.Role)), correct(evicted))
	}
	for _, r := range was.Data.rejections(before.Settings, after.Settings, is.Role) {
		add(r.kind, r.setting, "It has started with "+r.what, correct(r.setting))
	}
	switch {
	case is.FollowsItself:
		add(record.HarmCannotFollow, "replicaof", "It has started as a replica of itself.", correct("replicaof"))
	case isForeign(is.Source, was.Members):
		add(record.HarmForeignSource, "replicaof", "It has started as a replica of "+is.Source[0]+", which was not a member of its cluster.", correct("replicaof"))
	case is.Login == loginRejected:
		add(record.HarmCannotFollow, "masterauth", "Its primary rejects its masterauth or masteruser.", correct("masterauth"))
	case is.Login == loginWrongTLS:
		add(record.HarmCannotFollow, "tls-replication", "Its tls-replication does not match the port of its primary.", correct("tls-replication"))
	case before.Settings["cluster-enabled"].Text == "yes" && after.Settings["cluster-enabled"].Text == "no":
		add(record.HarmCannotFollow, "cluster-enabled", "It has started with cluster-enabled no.", "Write cluster-enabled yes into its file, and restart the server.")
	}
	return harms
}
