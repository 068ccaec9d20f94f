package mongodb

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/release"
	"github.com/replicante-io/playbooks/record"
)

const fcvName = "featureCompatibilityVersion"

// compatibility is the feature compatibility version. Target is set while a change of it has not finished.
type compatibility struct {
	Version string `bson:"version"`
	Target  string `bson:"targetVersion" json:",omitempty"`
}

func readCompatibility(ctx context.Context, from *client) (compatibility, error) {
	var answer struct {
		FCV compatibility `bson:"featureCompatibilityVersion"`
	}
	err := from.runOnce(ctx, &answer, "getParameter", 1, bson.E{Key: fcvName, Value: 1})
	if hasCode(err, codeUnauthorized) {
		err = reason.New(record.ReasonMissingRight, "the driver's user may not read %s", fcvName).Advise("grant the action getParameter to its role")
	}
	return answer.FCV, err
}

// askCompatibility returns the last known value if the server does not answer in time. The server logs each refusal of this optional
// right, so the next try is ten minutes later.
func (m *mongodb) askCompatibility(ctx context.Context) compatibility {
	if time.Since(m.fcvRefused) < 10*time.Minute {
		return compatibility{}
	}
	fcv, err := readCompatibility(ctx, m.own())
	switch {
	case err == nil:
		m.fcv = fcv
	case reason.Of(err).Value().Key == record.ReasonMissingRight:
		m.fcv, m.fcvRefused = compatibility{}, time.Now()
	}
	return m.fcv
}

func at(version string) release.Release { return release.OfMongoDB(version) }

// finalizing returns how to raise the feature compatibility version to a series.
func finalizing(series string, sharded bool) *record.Unfinalized {
	u := &record.Unfinalized{Setting: fcvName, Where: "in mongosh on the primary", Command: fmt.Sprintf(`db.adminCommand({setFeatureCompatibilityVersion: %q})`, series),
		GivesUp: "Raising it turns on features whose data the earlier series cannot read."}
	if !at(series).Behind(at("7.0")) {
		u.Command = fmt.Sprintf(`db.adminCommand({setFeatureCompatibilityVersion: %q, confirm: true})`, series)
	}
	if sharded {
		u.Where = "in mongosh on a router, when all shards and routers are upgraded"
	}
	return u
}

// judgeCompatibility reports a feature compatibility version that lags. An arbiter's always does, so the driver never reads that.
func judgeCompatibility(a answers, f *driver.Facts) {
	if now := at(a.Version); at(a.FCV.Version).Behind(now) {
		f.Unfinalized = finalizing(now.Series(), a.View.ClusterRole != "")
		f.Unfinalized.Value = a.FCV.Version
	}
}

// StartsAs implements driver.Upgrader. A server starts only with its own feature compatibility version, or with one from which its
// maker supports the step.
func (m *mongodb) StartsAs(ctx context.Context, f driver.Facts, next release.Release) error {
	now := at(f.StoreVersion)
	switch {
	case f.Role == roleArbiter || !now.OtherSeries(next):
		return nil
	case now.Known() && next.Known() && now.Behind(next) && !now.StepsTo(next):
		return driver.WontStart(reason.Errorf("%s cannot open data whose %s is %s or older", next.SeriesName(), fcvName, now.Series()).Advise("upgrade one series at a time"))
	}
	fcv, err := readCompatibility(ctx, m.own())
	switch has := at(fcv.Version); {
	case err != nil:
		return err
	case next.CannotOpen(fcv.Version):
		why := reason.Errorf("%s is %s, and %s cannot open such data", fcvName, fcv.Version, next.SeriesName())
		if u := cmp.Or(f.Unfinalized, finalizing(now.Series(), false)); now.Behind(next) {
			why = why.Advise("first run %s: %s", u.Where, u.Command)
		}
		return driver.WontStart(why)
	case has.OtherSeries(next) && !has.StepsTo(next):
		return fmt.Errorf("this agent does not know which %s that series accepts", fcvName)
	}
	return nil
}

// CheckUpgrade implements driver.Upgrader.
func (m *mongodb) CheckUpgrade(ctx context.Context, f driver.Facts, next release.Release) error {
	if process, err := m.config.Process(ctx, f.PID); err == nil { // the plan says if the agent cannot see the server's files
		if err := readOptions(process).removedBy(next); err != nil {
			return err
		}
		if kernel := runningKernel(); refusesKernel(next, kernel) && !strings.Contains(process.Next.Env[tunables], sharedSequences) {
			return reason.Errorf("%s does not start on Linux %s", next.SeriesName(), kernel).Advise("first boot the machine with %s", otherKernel)
		}
	}
	if f.Role == roleArbiter {
		return nil
	}
	now := at(f.StoreVersion)
	fcv, err := readCompatibility(ctx, m.own())
	if u := cmp.Or(f.Unfinalized, finalizing(now.Series(), false)); err == nil && (fcv.Target != "" || fcv.Version != now.Series()) {
		return reason.Errorf("%s is not %s yet, or a change of it has not finished", fcvName, now.Series()).Advise("first run %s: %s", u.Where, u.Command)
	}
	if _, onConfigServer := f.Attributes["shard_sets"]; onConfigServer && err == nil {
		return m.checkShardedUpgrade(ctx)
	}
	return err
}

var removedIn7 = []string{"storage.journal.enabled", "net.serviceExecutor", "cloud.monitoring.free.state"}

// removedBy returns an error if the file has an option with which a series does not start.
func (o *startOptions) removedBy(next release.Release) error {
	for _, name := range removedIn7 {
		if set := o.values[name]; set.Line > 0 && next.Series() != "" && !next.Behind(at("7.0")) {
			return reason.Errorf("%s does not start with %s", next.SeriesName(), o.at(name)).Advise("remove that option, and its section if that is then empty")
		}
	}
	return nil
}

// transition matches the name of a state of the feature compatibility version. The latest one ends in the program's own series.
var transition = regexp.MustCompile(`upgrading from \d+\.\d+ to (\d+\.\d+)$`)

// releaseIn implements driver.Kind.ReleaseIn.
func releaseIn(texts []string) release.Release {
	series := driver.NewestText(texts, transition)
	if series == "" {
		return at("")
	}
	return at(cmp.Or(driver.NewestText(texts, regexp.MustCompile(`(?:^|[^\d.])(`+regexp.QuoteMeta(series)+`\.\d{1,3})$`)), series))
}
