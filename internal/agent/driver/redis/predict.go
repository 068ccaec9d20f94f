package redis

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/redis/conf"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// prediction compares the running server with the configuration that it would start with.
type prediction struct {
	own       *server
	launch    launch
	names     renames
	files     *conf.Files
	now, next conf.Values // next lacks the settings whose values are in doubt
	// agreed is set if the command line is hidden. It has the settings on which the files agree with the running server. These stay as they
	// are, unless the command line changes.
	agreed conf.Values
	exact  bool // true if the agent knows the settings of this very release
	report record.StartReport

	// See driver.Prediction.
	undecided []record.HarmKind
	details   map[string]string
}

func (p *prediction) addNotChecked(format string, args ...any) {
	p.report.NotChecked = agent.JoinReasons(p.report.NotChecked, fmt.Sprintf(format, args...))
}

func (p *prediction) changes() []record.SettingChange {
	return driver.Diff(settingsOf(p.now), settingsOf(p.next))
}

func (p *prediction) differs(name string) bool {
	next, known := p.next[name]
	return known && next.Text != p.now[name].Text
}

// place says where the operator has to correct a setting.
func (p *prediction) place(name string) string {
	if next := p.next[name]; next.Set {
		return next.Place.String()
	}
	return conf.Place{File: p.launch.File}.String()
}

// Predict implements driver.Predictor.
func (r *redis) Predict(ctx context.Context, restart driver.Restart) (driver.Prediction, error) {
	p, err := r.compareFiles(ctx)
	if err != nil {
		return driver.Prediction{}, err
	}
	if restart.HandsOver && r.sentinel != nil {
		p.expectRewrite()
	}
	if r.sentinel != nil {
		p.expectRepeats(restart.HandsOver, r.config.DataDir != "", r.copied.Load() != nil)
	}
	inPlace := p.own.isPrimary() && !restart.HandsOver
	covered, lists := p.covered(), r.listNeeds(ctx, p, r.returningRole(p.own, inPlace)) // before the values from the control plane
	p.applySeen(restart.Seen)
	p.report.Changes = p.changes()
	r.reportUnsavedUsers(ctx, p)
	p.judgeData(dataOf(p.own), r.returningRole(p.own, inPlace))
	p.judgeIdentity()
	p.judgeOwnPassword(r.returningRole(p.own, inPlace), r.config.Login)
	ctx, cancel := driver.PeerContext(ctx)
	defer cancel()
	var sentTo []string
	if !inPlace {
		sentTo = r.predictLogin(ctx, p)
	}
	if p.differs("replicaof") && followsItself(ctx, r.config, p.next) {
		p.harm(record.HarmCannotFollow, "replicaof", "It would start as a replica of itself.", "Correct or remove replicaof in "+p.place("replicaof")+".")
	} else if p.differs("replicaof") {
		p.judgeSource(r.endpoints(ctx, p.next["replicaof"].Text), r.members(ctx, p.own))
	}
	r.judgeRole(p, inPlace)
	predicted := driver.Prediction{StartReport: p.report, Compared: len(p.next) > 0, Covered: covered, Files: p.files.Sought(), Needs: lists, Details: p.details,
		Undecided: p.undecided, ReplicationLoginSentTo: sentTo}
	predicted.JudgeAgreements(restart.Facts, p.agreements(r.sentinel != nil)...)
	if next, known := p.next[guardsWrites.Setting]; restart.HandsOver && (!known || number(next.Text) > 0) { // unless its files give that duty up
		predicted.JudgeSuccessors(r.successors(ctx, p.own))
	}
	return predicted, nil
}

// revision returns driver.Facts.Revision. It covers only the inputs of a prediction that a status check reads anyway.
func (s *server) revision() string {
	return strings.Join([]string{s.persistence(), s.upstream(), s.Info["connected_slaves"], s.Info["maxmemory"], s.Info["maxmemory_policy"]}, " ")
}

// compareFiles reads the server's settings, files and command line. The report has the errors in the files, and what was not checked.
func (r *redis) compareFiles(ctx context.Context) (*prediction, error) {
	own, err := readSettings(ctx, r.own())
	if err != nil {
		return nil, err
	}
	p := &prediction{own: own, now: own.values(), names: r.names}
	if p.launch, err = r.findLaunch(ctx, own); err != nil {
		return nil, err
	}
	p.files = conf.Read(p.launch.Start)
	if !filepath.IsAbs(p.files.Dir) {
		p.addNotChecked("the directory in which the server starts is unknown; set dir to an absolute path")
	}
	if p.files.Dir == "." { // the server has most likely stayed in that directory
		p.launch.Dir = own.Settings["dir"]
		p.files = conf.Read(p.launch.Start)
	}
	known, err := r.withHidden(ctx, own.Settings, p.files.Unlisted(own.Settings))
	if err != nil {
		return nil, err
	}
	pid := p.launch.process.PID // the server knows only its PID in its container
	started := machine.Started(pid)
	unedited := started != nil && p.files.Changed.Before(*started)
	_, replaced := machine.Program(pid)
	if replaced {
		p.addNotChecked("the server's program has been replaced, and may have other settings and defaults")
	}
	outcome := p.files.Evaluate(conf.Server{Settings: known, Modules: own.modules,
		Replaced: replaced, Lenient: replaced || unedited && len(p.launch.Options) == 0 && p.launch.File == own.Info.text("config_file")})
	p.adopt(outcome, unedited && own.calls("config", "config|set", "config|resetstat") == 0, machine.MaxOpenFiles(pid))
	p.judgeJournal(outcome)
	p.reportOpaque(recall(r.config).Loaded, machine.StartedExactly(pid))
	return p, nil
}

// withHidden returns the settings together with those of the named settings that the server knows.
func (r *redis) withHidden(ctx context.Context, settings fields, names []string) (fields, error) {
	all, pipe := maps.Clone(settings), r.own().Pipeline()
	for _, name := range names {
		pipe.ConfigGet(ctx, name)
	}
	responses, err := pipe.Exec(ctx)
	if err != nil {
		return nil, errNoSettings
	}
	for _, response := range responses {
		maps.Copy(all, response.(*goredis.MapStringStringCmd).Val())
	}
	return all, nil
}

// adopt takes over the certain parts of the outcome. The argument "untouched" is true if nobody has edited the files or used
// CONFIG SET since the server started.
func (p *prediction) adopt(outcome conf.Outcome, untouched bool, maxOpenFiles uint64) {
	p.next, p.exact = outcome.Values, outcome.Exact
	conflicts := outcome.Conflicts()
	if outcome.Complete {
		p.next["loadmodule"] = conf.Value{Text: strconv.Itoa(outcome.Modules), Public: true}
	}
	for _, command := range []string{"config", "info"} { // these commands have just worked, so the directive is new
		if place, renamed := outcome.Renamed[command]; renamed && p.names.name(command) == command {
			p.now["rename-command"], p.next["rename-command"] = conf.Value{}, conf.Value{Text: command, Set: true, Place: place}
		}
	}
	p.dropAdjusted(untouched, maxOpenFiles)
	p.dropAdded(untouched)
	names := changedNames(p.changes())
	if p.launch.inferred && outcome.Exact && untouched && slices.ContainsFunc(names, func(name string) bool { return name != "replicaof" && name != "loadmodule" }) {
		p.launch.hidden = "the server seems to have arguments; move them into its file"
	}
	switch {
	case p.launch.hidden != "" && len(names) > 0:
		p.addNotChecked("%s (its files differ in %s)", p.launch.hidden, machine.Some(names))
	case p.launch.hidden != "":
		p.addNotChecked("%s", p.launch.hidden)
	case !outcome.Exact && slices.ContainsFunc(names, func(name string) bool { return !p.next[name].Set }):
		p.addNotChecked("the agent does not know this release, and assumes the defaults of an earlier release")
	case len(outcome.NoDefault) > 0 && !untouched:
		p.addNotChecked("the agent knows no default for %s", machine.Some(outcome.NoDefault))
	}
	if p.launch.hidden != "" {
		p.agreed = maps.Clone(p.next)
		maps.DeleteFunc(p.agreed, func(name string, _ conf.Value) bool { return p.differs(name) })
		p.next, conflicts = conf.Values{}, nil
		if password := p.launch.password; password != "" { // an argument overrides the files
			p.next["requirepass"] = conf.Value{Text: password, Set: true}
		}
	}
	p.addProblems(append(outcome.Problems, conflicts...))
}

// dropAdjusted leaves out the settings that will not keep their configured values.
func (p *prediction) dropAdjusted(untouched bool, maxOpenFiles uint64) {
	if p.next["replicaof"].Text == "" { // the cluster, Sentinel or Finish restores the role
		delete(p.next, "replicaof")
	}
	if p.next["cluster-enabled"].Text == "yes" { // newer releases force one database
		delete(p.next, "databases")
	}
	if p.next["daemonize"].Text == "yes" && p.next["pidfile"].Text == "" { // a daemon chooses a file itself
		delete(p.next, "pidfile")
	}
	if p.now["maxclients"].Text == fmt.Sprint(maxOpenFiles-reservedFiles) && number(p.next["maxclients"].Text) > number(p.now["maxclients"].Text) &&
		(untouched || !p.next["maxclients"].Set) {
		delete(p.next, "maxclients")
	}
}

// dropAdded leaves out the settings that the entrypoint of a container adds, such as the modules of Redis 8. It will add them again.
func (p *prediction) dropAdded(untouched bool) {
	if p.launch.process == nil || p.launch.process.MoreArgs == 0 {
		return
	}
	for _, name := range changedNames(p.changes()) {
		if name == "loadmodule" || untouched && name != "replicaof" || len(" --"+name+" "+p.now[name].Text) == p.launch.process.MoreArgs {
			delete(p.next, name)
		}
	}
}

// addProblems reports the first fatal problem as a harm, and the first other problem in NotChecked.
func (p *prediction) addProblems(problems []conf.Problem) {
	if at := slices.IndexFunc(problems, func(problem conf.Problem) bool { return problem.Fatal }); at >= 0 {
		first := problems[at]
		advice := "Correct " + first.Place.String() + "."
		if first.Joined {
			advice = "Add a line end to " + first.File + "."
		}
		p.harm(record.HarmFileError, first.Setting, fmt.Sprintf("The start would fail, because %s %s.", first.Place, first.What), advice)
		if first.Word != "" {
			p.details = map[string]string{p.report.Harms[len(p.report.Harms)-1].CauseID(): fmt.Sprintf("The directive is %.80q.", first.Word)}
		}
	}
	if at := slices.IndexFunc(problems, func(problem conf.Problem) bool { return !problem.Fatal }); at >= 0 {
		p.addNotChecked("%s %s", problems[at].Place, problems[at].What)
	}
}

func changedNames(changes []record.SettingChange) (names []string) {
	for _, change := range changes {
		names = append(names, change.Name)
	}
	return names
}

// number parses a number or a size. It returns 0 for any other text.
func number(text string) int64 {
	n, _ := conf.ParseBytes(text)
	return n
}
