package mongodb

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// running is what a server tells of its settings. All but the options need optional rights.
type running struct {
	options    map[string]runningOption // those with which it was started
	parameters bson.M
	// live has the present values of the options that a command can change.
	live settings
	// commands is how often setParameter has succeeded since the start.
	commands  *int64
	community bool
}

type runningOption struct {
	text   string
	public bool
}

func (r running) started() settings {
	return settingsOf(r.options, func(o runningOption) string { return o.text })
}

// optionOf names the options that stand for a parameter.
var optionOf = map[string]string{"logLevel": "systemLog.verbosity", "quiet": "systemLog.quiet", "syncdelay": "storage.syncPeriodSecs",
	"journalCommitInterval": "storage.journal.commitIntervalMs"}

const cacheSize = "storage.wiredTiger.engineConfig.cacheSizeGB"

// rivals has the other settings that decide an option's present value.
var rivals = map[string][]string{
	"systemLog.verbosity": {"setParameter.logLevel", "setParameter.logComponentVerbosity"}, "systemLog.quiet": {"setParameter.quiet"},
	"storage.syncPeriodSecs": {"setParameter.syncdelay"}, "storage.journal.commitIntervalMs": {"setParameter.journalCommitInterval"},
	cacheSize: {"storage.wiredTiger.engineConfig.cacheSizePct", "storage.wiredTiger.engineConfig.configString"},
}

// defaults has those of the settings that are often changed at run time. The server does not tell a default.
var defaults = settings{
	"operationProfiling.slowOpThresholdMs": "100", "operationProfiling.slowOpSampleRate": "1", "systemLog.verbosity": "0", "systemLog.quiet": "false",
	"storage.syncPeriodSecs": "60", "storage.oplogMinRetentionHours": "0", cacheSize: record.SettingDefault,
	"setParameter.allowDiskUseByDefault": "true", "setParameter.cursorTimeoutMillis": "600000", "setParameter.diagnosticDataCollectionEnabled": "true",
	"setParameter.enableFlowControl": "true", "setParameter.flowControlTargetLagSeconds": "10", "setParameter.maxIndexBuildMemoryUsageMegabytes": "200",
	"setParameter.internalQueryMaxBlockingSortMemoryUsageBytes": "104857600", "setParameter.maxTransactionLockRequestTimeoutMillis": "5",
	"setParameter.notablescan": "false", "setParameter.transactionLifetimeLimitSeconds": "60", "setParameter.ttlMonitorEnabled": "true",
	"setParameter.ttlMonitorSleepSecs": "60",
}

// readRunning asks the server. Unless the answer is needed, it leaves half of the time for the other checks.
func (m *mongodb) readRunning(ctx context.Context, f driver.Facts, needed bool) (r running, err error) {
	if !needed {
		var cancel context.CancelFunc
		ctx, cancel = driver.PeerContext(ctx)
		defer cancel()
	}
	from := m.own()
	if f.Role == roleArbiter {
		from = m.anonymous.Get(m.config.Address)
	}
	var answer struct {
		Parsed bson.D `bson:"parsed"`
	}
	if err := from.runOnce(ctx, &answer, "getCmdLineOpts", 1); err != nil {
		return r, err
	}
	r.options = map[string]runningOption{}
	eachField("", answer.Parsed, func(name string, value any, public bool) {
		if list, isList := value.(bson.A); isList {
			value = strings.ReplaceAll(strings.Trim(fmt.Sprint(list), "[]"), " ", ",")
		}
		r.options[name] = runningOption{fmt.Sprint(value), public}
	})
	optional := func(answer any, name string, value any) {
		if err == nil {
			if err = from.runOnce(ctx, answer, name, value); !isSlow(err) {
				err = nil
			}
		}
	}
	var build, status bson.Raw
	var profile bson.M
	optional(&build, "buildInfo", 1)
	optional(&r.parameters, "getParameter", "*")
	optional(&status, "serverStatus", 1)
	optional(&profile, "profile", -1) // -1 changes nothing
	modules, listed := build.Lookup("modules").ArrayOK()
	r.community = listed && modules.String() == "[]" && build.Lookup("psmdbVersion").IsZero() && !strings.Contains(f.StoreVersion, "-")
	r.noteLive(status, profile)
	return r, err
}

// noteLive takes the present values from the parameters, and from the responses to serverStatus and profile. Each may be empty.
func (r *running) noteLive(status bson.Raw, profile bson.M) {
	r.live = settings{}
	if total, has := status.Lookup("metrics", "commands", "setParameter", "total").AsInt64OK(); has {
		failed, _ := status.Lookup("metrics", "commands", "setParameter", "failed").AsInt64OK()
		r.commands = new(total - failed)
	} else if status != nil { // a later series lists only the commands that have run
		r.commands = new(int64(0))
	}
	for name, value := range r.parameters {
		switch value.(type) {
		case bool, int32, int64, float64:
			r.live[parameterPrefix+name] = fmt.Sprint(value)
			if optionOf[name] != "" {
				r.live[optionOf[name]] = fmt.Sprint(value)
			}
		}
	}
	for name, mode := range map[string]any{"net.tls.mode": r.parameters["tlsMode"], "security.clusterAuthMode": r.parameters["clusterAuthMode"]} {
		if text := fmt.Sprint(mode); slices.Index(ladders[name], text) > 1 { // a command can only raise a mode from its second step
			r.live[name] = text
		}
	}
	if bytes, has := status.Lookup("wiredTiger", "cache", "maximum bytes configured").AsInt64OK(); has &&
		strings.Contains(fmt.Sprint(r.parameters["wiredTigerEngineRuntimeConfig"]), "cache_size") {
		r.live[cacheSize] = fmt.Sprint(math.Round(float64(bytes)/(1<<30)*100) / 100)
	}
	if hours, has := status.Lookup("oplogTruncation", "oplogMinRetentionHours").DoubleOK(); has {
		r.live["storage.oplogMinRetentionHours"] = fmt.Sprint(hours)
	}
	for field, name := range map[string]string{"slowms": "operationProfiling.slowOpThresholdMs", "sampleRate": "operationProfiling.slowOpSampleRate"} {
		if value, has := profile[field]; has {
			r.live[name] = fmt.Sprint(value)
		}
	}
}

// applyCommands corrects a prediction by what commands have changed since the start. A saved change is none, and any other is undone.
func (r running) applyCommands(o *startOptions, next settings, p *driver.Prediction) {
	started, explained := r.started(), int64(0)
	for _, name := range slices.Sorted(maps.Keys(r.live)) {
		live, was, after := r.live[name], cmp.Or(started[name], defaults[name]), cmp.Or(next[name], defaults[name])
		byParameter := !strings.HasPrefix(name, "operationProfiling.") && name != "storage.oplogMinRetentionHours"
		// The server adjusts some values by itself, so a difference alone proves no command.
		changed := was != "" && !sameValue(live, was) && (!byParameter || r.commands != nil && *r.commands > 0)
		saved := after != "" && sameValue(live, after)
		if !changed && !saved || started.hasAny(rivals[name]...) || next.hasAny(rivals[name]...) {
			continue
		}
		if byParameter && (changed || was == "") {
			explained++
		}
		p.Changes = slices.DeleteFunc(p.Changes, func(c record.SettingChange) bool { return c.Name == name })
		if !saved {
			at := o.at(name)
			p.Changes = append(p.Changes, record.SettingChange{Name: name, Before: live, After: cmp.Or(after, record.SettingDefault), File: at.File, Line: at.Line})
		}
	}
	if slices.ContainsFunc(p.Changes, func(c record.SettingChange) bool {
		return strings.HasPrefix(c.Name, "operationProfiling.slowOp") && r.live[c.Name] == ""
	}) {
		p.AddNotChecked("the driver's user needs find on admin.system.profile to see whether a command has already set the slow-query threshold")
	}
	switch {
	case r.commands != nil && *r.commands == 0:
	case r.commands == nil || r.parameters == nil:
		p.AddNotChecked("the driver's user needs the optional rights getParameter and serverStatus to see parameters that were set at run time")
	case *r.commands > explained:
		p.AddNotChecked("setParameter has run since the server started, and the driver cannot tell all that it has changed")
	}
}
