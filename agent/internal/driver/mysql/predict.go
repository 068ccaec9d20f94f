package mysql

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/internal/driver"
	"github.com/replicante-io/playbooks/record"
)

const editsUnseen = "edits of option files show only after the restart"

// nextStart holds what the driver knows about a server's next start.
type nextStart struct {
	own       *server
	variables variables
	persisted map[string]string
	galera    galeraOptions // empty unless the server is a Galera node
	galeraErr error         // why the Galera options are unknown
	readOnly  readOnlyOptions
	handsOver bool
}

// Predict implements driver.Predictor.
func (m *mysql) Predict(ctx context.Context, restart driver.Restart) (none driver.Prediction, err error) {
	var next nextStart
	if next.own, err = m.read(ctx, m.config.Address); err != nil {
		return none, err
	}
	if next.variables, err = next.own.readVariables(ctx); err != nil {
		return none, err
	}
	if next.variables["persisted_globals_load"].value == "ON" {
		if next.persisted, err = next.own.readPersisted(ctx); err != nil {
			return none, err
		}
	}
	next.handsOver = restart.HandsOver
	var files []string
	if dir := next.variables["datadir"].value; dir != "" && !next.own.isMaria() {
		files = append(files, filepath.Join(dir, "mysqld-auto.cnf"))
	}
	p, err := readProcess(restart.Facts.PID)
	p.visit = func(pattern string) { files = append(files, pattern) }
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
	return driver.Prediction{StartReport: next.judge(), Covered: next.covered(), Files: files}, nil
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
	report := record.StartReport{NotChecked: editsUnseen, Harms: n.galeraHarms()}
	n.judgeReadOnly(&report)
	now := n.variables.settings()
	var unclear []string
	for _, name := range slices.Sorted(maps.Keys(now)) {
		after, known := n.valueOf(name)
		switch source := n.variables[name].origin; {
		case n.restores(name):
		case known:
			report.Changes = append(report.Changes, driver.Diff(now, driver.Settings{name: after})...)
		case source == fromUnknown:
			report.NotChecked = agent.JoinReasons(report.NotChecked, "the restart drops the filter "+name+" unless an option file sets it")
		case source == fromAnyScope:
			unclear = append(unclear, name)
		case source != fromStart: // this includes a value that RESET PERSIST has removed
			report.Changes = append(report.Changes, record.SettingChange{Name: name, Before: now[name].Text, Hidden: now[name].Hash != "", AfterUnknown: true})
		}
	}
	report.NotChecked = agent.JoinReasons(report.NotChecked, n.notChecked(unclear))
	return report
}

// valueOf returns the value with which a variable will start, if that value is known.
func (n *nextStart) valueOf(name string) (value driver.Value, known bool) {
	if address := n.galera.address; name == clusterAddress && address != nil {
		return n.variables.export(name, address.value).At(address.file, address.line), true
	}
	text, known := n.persisted[name]
	if now := n.variables[name].value; enumerations.MatchString(name) && strings.EqualFold(text, now) {
		text = now
	}
	return n.variables.export(name, text), known
}

// restores reports whether Finish gives a variable its current value again.
func (n *nextStart) restores(name string) bool {
	guard := newWords.Replace(name)
	if n.own.isGalera() || !slices.Contains(protectiveSettings, guard) {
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
	return harms
}
