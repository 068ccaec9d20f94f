package mysql

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	gomysql "github.com/go-sql-driver/mysql"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/record"
)

// nextStart holds what the driver knows about a server's next start.
type nextStart struct {
	own        *server
	variables  variables
	persisted  map[string]string
	galera     galeraOptions // empty unless the server is a Galera node
	galeraErr  error         // why the Galera options are unknown
	readOnly   readOnlyOptions
	options    *startOptions
	plugins    plugins
	replicas   []member // those that are connected
	neighbours func() neighbours
	handsOver  bool

	// The next fields are empty if the agent does not find the server's process.
	process      *needs.Process
	openFiles    []machine.OpenFile
	otherProgram bool    // true if the program has been replaced, so that it may accept other options
	programTexts *string // see programLacks

	// fencesItself is true if a hand-over is the driver's own, which makes the server start read-only.
	fencesItself bool
	respells     bool // set by judge() if an edited option may or may not change its variable
}

// Predict implements driver.Predictor.
func (m *mysql) Predict(ctx context.Context, restart driver.Restart) (none driver.Prediction, err error) {
	var next nextStart
	if next.own, err = m.read(ctx, m.config.Address); err != nil {
		return none, err
	}
	if next.variables, err = next.own.readVariables(ctx); errors.As(err, new(*gomysql.MySQLError)) {
		return m.predictNeeds(ctx, &next, restart.Facts.PID)
	} else if err != nil {
		return none, err
	}
	if next.variables["persisted_globals_load"].value == "ON" {
		if next.persisted, err = next.own.readPersisted(ctx); err != nil {
			return none, err
		}
	}
	next.handsOver, next.fencesItself = restart.HandsOver, m.config.HandOver != nil
	var files []string
	if dir := next.variables["datadir"].value; dir != "" && !next.own.isMaria() {
		files = append(files, filepath.Join(dir, "mysqld-auto.cnf"))
	}
	if next.plugins, err = next.own.readPlugins(ctx, next.variables); err != nil {
		return none, err
	}
	if !next.own.isClustered() {
		next.replicas, _ = next.own.replicas(ctx) // the status check reports an error
	}
	next.neighbours = sync.OnceValue(func() neighbours { return m.askNeighbours(ctx, next.own, next.replicas) })
	found, p, err := m.findProcess(ctx, restart.Facts.PID)
	next.options = (&startOptions{err: err})
	if err == nil {
		visiting := p
		visiting.visit = func(pattern string) { files = append(files, pattern) }
		next.options = readAllOptions(visiting, next.own, next.variables, next.plugins)
		next.options.anyEdited = slices.ContainsFunc(files, func(pattern string) bool {
			return !found.View.Missing(strings.TrimSuffix(pattern, "*.cnf")) && found.Edited(pattern)
		})
	}
	switch {
	case err != nil && next.own.isGalera():
		next.galeraErr = err
	case err != nil:
		next.readOnly.unknown = err
	case next.own.isGalera():
		next.galera, next.galeraErr = readGaleraOptions(p, driver.Release(next.own.version()))
	default:
		next.readOnly = readReadOnlyOptions(p, next.own)
	}
	next.observe(found)
	unreadable := next.savedFileHarms()
	predicted := driver.Prediction{StartReport: next.judge(), Compared: next.options.err == nil, Covered: next.covered(), Files: files}
	predicted.Unsure, predicted.Uncompared = next.respells, next.options.uncompared(next.variables)
	next.judgeAgreements(&predicted, restart.Facts)
	next.judgeWritesAfterStart(&predicted)
	if found == nil {
		return predicted, nil
	}
	next.markLostPlugins(ctx)
	if next.own.isGroup() {
		next.judgeGroupStart(ctx, &predicted, restart.Facts)
	}
	harms, lost := next.judgeLostPlugins(ctx)
	predicted.Harms = slices.Concat(predicted.Harms, unreadable, harms)
	if len(harms) == 0 { // otherwise the plugin is the cause
		predicted.Harms = append(predicted.Harms, next.rejectedSettings(ctx)...)
	}
	l := next.listNeeds(found, files)
	faults, doubt := next.faults()
	l.Faults = slices.Concat(faults, l.Faults, lost, next.unattendedFaults(restart.Facts, m.config.Accept))
	next.judgeBinaryLogs(&predicted, &l, restart.Facts)
	next.judgeRelayLogs(ctx, &predicted, &l, restart.Facts)
	predicted.Needs = []needs.List{l}
	predicted.AddNotChecked(doubt)
	return predicted, ctx.Err()
}

// observe notes what the server's process shows. The argument may be nil.
func (n *nextStart) observe(process *needs.Process) {
	n.process = process
	if process != nil {
		n.openFiles, _ = machine.OpenFiles(process.PID, maxOpenFiles)
		_, n.otherProgram = machine.Program(process.PID)
	}
}

// predictNeeds lists only the needs of a server that does not tell where its values come from. That query needs a temporary table, so it
// fails if tmpdir is gone.
func (m *mysql) predictNeeds(ctx context.Context, next *nextStart, pid int) (p driver.Prediction, _ error) {
	rows, err := next.own.query(ctx, "SHOW GLOBAL VARIABLES")
	if errors.Is(err, context.DeadlineExceeded) {
		return p, err
	}
	found, options, unread := m.findProcess(ctx, pid)
	if err != nil || unread != nil {
		return p, errors.New("the server does not list its variables")
	}
	next.variables = variables{}
	for _, row := range rows {
		next.variables[strings.ToLower(row["variable_name"])] = variable{value: row["value"]}
	}
	options.visit = func(pattern string) { p.Files = append(p.Files, pattern) }
	next.options = readAllOptions(options, next.own, next.variables, plugins{})
	next.observe(found)
	p.NotChecked, p.Undecided = "the server does not tell where its values come from", []record.HarmKind{record.HarmOwnCluster, record.HarmWritableReplica}
	p.Needs = []needs.List{next.listNeeds(found, p.Files)}
	return p, nil
}

// findProcess returns the first result even if the driver cannot read the process's options.
func (m *mysql) findProcess(ctx context.Context, pid int) (*needs.Process, process, error) {
	found, err := m.config.Process(ctx, pid)
	if err != nil {
		return nil, process{}, err
	}
	p, err := describeProcess(found)
	return found, p, err
}

// covered returns the persisted variables that are in effect already. The server may round or respell any other value.
func (n *nextStart) covered() driver.Settings {
	covered := n.variables.settings()
	maps.DeleteFunc(covered, func(name string, now driver.Value) bool {
		next, known := n.valueOf(name)
		return !known || !next.Equal(now) || slices.Contains(protectiveSettings, newWords.Replace(name))
	})
	return covered
}

func (n *nextStart) judge() record.StartReport {
	report := record.StartReport{Harms: n.galeraHarms()}
	if n.options.err != nil {
		report.NotChecked = "edits of option files show only after the restart, because " + n.options.err.Error()
	}
	n.judgeReadOnly(&report)
	n.judgeFilters(&report)
	now := n.variables.settings()
	var unclear, respelled []string
	for _, name := range slices.Sorted(maps.Keys(now)) {
		after, known := n.valueOf(name)
		byOption, spelled := n.compareOption(name)
		switch source := n.variables[name].origin; {
		case n.restores(name):
		case known:
			report.Changes = append(report.Changes, driver.Diff(now, driver.Settings{name: after})...)
		case byOption == matches:
		case byOption == differs:
			o := n.options.values[name]
			report.Changes = append(report.Changes, driver.Diff(now, driver.Settings{name: n.variables.export(name, spelled).At(o.file, o.line)})...)
		case byOption == inDoubt && (source == fromStart || !chosen.MatchString(name) && name != providerSetting && !slices.Contains(filterNames, name)):
			respelled = append(respelled, name)
		case source == fromUnknown && !n.dropsFilter(name):
			report.NotChecked = agent.JoinReasons(report.NotChecked, "the restart drops the filter "+name+" unless an option file sets it")
		case source == fromAnyScope:
			unclear = append(unclear, name)
		default: // a value from SET GLOBAL, or one that an edit or RESET PERSIST has removed
			change := record.SettingChange{Name: name, Before: now[name].Text, Hidden: now[name].Hash != "", AfterUnknown: true}
			if n.getsDefault(name) {
				change.After = record.SettingDefault
			}
			report.Changes = append(report.Changes, change)
		}
	}
	n.respells = len(respelled) > 0
	if n.respells {
		report.NotChecked = agent.JoinReasons(report.NotChecked, "the server adjusts "+machine.Some(respelled)+", so the agent cannot tell whether an edit has changed that")
	}
	report.NotChecked = agent.JoinReasons(report.NotChecked, n.notChecked(unclear))
	return report
}

// compareOption says what the option files do to a variable. A value from the server's start matches as long as its file is unchanged.
func (n *nextStart) compareOption(name string) (_ match, spelled string) {
	v := n.variables[name]
	o, set := n.options.values[name]
	switch {
	case n.options.err != nil && v.origin != fromStart:
		return unset, ""
	case n.options.err != nil, v.origin == fromStart && (!n.options.anyEdited && !n.options.process.edited(o) || !set && !v.fromFile):
		return matches, ""
	case set:
		result, spelled := v.compare(name, o)
		if result == inDoubt && v.origin == fromStart && !n.options.process.edited(o) {
			return matches, ""
		}
		return result, spelled
	case v.initial != nil && spelling(*v.initial) == spelling(v.value):
		return matches, ""
	}
	return unset, ""
}

// valueOf returns the value with which a variable will start, if that value is known.
func (n *nextStart) valueOf(name string) (value driver.Value, known bool) {
	if address := n.galera.address; name == clusterAddress && address != nil {
		return n.variables.export(name, address.value).At(address.file, address.line), true
	}
	text, known := n.persisted[name]
	if now := n.variables[name].value; known && strings.EqualFold(text, now) && enumerations.MatchString(name) {
		text = now
	} else if result, _ := n.variables[name].compare(name, option{value: text}); known && n.variables[name].public && result == matches {
		text = now
	}
	return n.variables.export(name, text), known
}

// restores reports whether Finish gives a variable its current value again.
func (n *nextStart) restores(name string) bool {
	guard := newWords.Replace(name)
	if n.own.isClustered() || !slices.Contains(protectiveSettings, guard) {
		return false
	}
	writablePrimary := n.own.link() == nil && !n.own.isReadOnly()
	return n.own.isProtectionOn(guard) || writablePrimary && strings.HasSuffix(guard, "read_only")
}

// notChecked says what else is not checked, or returns "". The argument lists the variables whose origin is unclear.
func (n *nextStart) notChecked(unclear []string) string {
	const maxNames = 8
	if len(unclear) > maxNames {
		unclear = append(unclear[:maxNames:maxNames], fmt.Sprintf("%d more", len(unclear)-maxNames))
	}
	switch {
	case n.galeraErr != nil:
		return "check " + clusterAddress + " yourself, because " + n.galeraErr.Error()
	case n.galera.bootstrappedByHand:
		return "make sure that the next start does not repeat --wsrep-new-cluster"
	case len(unclear) > 0:
		return "MySQL does not say whether SET GLOBAL or SET SESSION has changed " + strings.Join(unclear, ", ")
	}
	return ""
}

// galeraHarms returns the options that make the node bootstrap a new cluster. They are harmless on the only member of a cluster.
func (n *nextStart) galeraHarms() (harms []record.Harm) {
	if n.own.number("wsrep_cluster_size") <= 1 && (n.own.inPrimaryComponent() || n.own.listedNodes() == 0) {
		return nil
	}
	const result = " The node would found a new cluster, or refuse to start."
	if o := n.galera.address; o != nil && strings.HasPrefix(o.value, "gcomm://") && countNodes(o.value) == 0 {
		harms = append(harms, record.Harm{Kind: record.HarmOwnCluster, Setting: clusterAddress,
			Cause:  "Its " + clusterAddress + " is an empty gcomm:// in " + o.place() + "." + result,
			Advice: "List all nodes in " + clusterAddress + " in " + o.place() + "." + o.afterEdit()})
	}
	if o := n.galera.newCluster; o != nil {
		harms = append(harms, record.Harm{Kind: record.HarmOwnCluster, Setting: newCluster,
			Cause:  "The option " + newCluster + " is set in " + o.place() + "." + result,
			Advice: "Remove " + newCluster + " from " + o.place() + "."})
	}
	for _, name := range []string{"wsrep_on", "wsrep_provider"} {
		if n.turnsOff(name) {
			return append(harms, record.Harm{Kind: record.HarmOwnCluster, Setting: name,
				Cause:  "It would start without Galera, because its options no longer turn " + name + " on. Its writes would not reach the other nodes.",
				Advice: "Restore " + name + " in its option files."})
		}
	}
	return harms
}

// turnsOff reports whether an edit of the options has disabled or removed a variable that Galera needs. Only MariaDB has to be told wsrep_on.
func (n *nextStart) turnsOff(name string) bool {
	if !n.own.isGalera() || n.options.err != nil || !n.options.anyEdited {
		return false
	}
	if o, set := n.options.values[name]; set {
		on, known := o.flagValue()
		return known && !on || strings.EqualFold(o.value, "none")
	}
	return n.variables[name].fromFile && len(n.options.closed) == 0 && (name != "wsrep_on" || n.own.isMaria())
}
