package datastore

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/needs"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// machineAnswer says whether the machine has what the next start needs, in the terms of package record.
type machineAnswer struct {
	needs.Result
	harms   []record.Harm
	caveats []record.NodeReason
	// atCreation has the further harms of a stop that creates a new container.
	atCreation []record.Harm
}

// maxNeedCaveats leaves room for the node's other caveats.
const maxNeedCaveats = 8

// checkNeeds asks the machine for the needs of a prediction, and adds the answer.
func (d *Datastore) checkNeeds(ctx context.Context, status *serverStatus, p *prediction) {
	ctx, cancel := context.WithTimeout(ctx, d.file.Timeout)
	defer cancel()
	d.machineCheck.expire() // a change of the unit may be the reason for this check
	lists := p.Needs
	if len(lists) == 0 && status.PID != 0 {
		if process, err := needs.Find(ctx, d.host, d.supervisor, status.PID); err == nil {
			lists = []needs.List{{Process: process}}
		}
	}
	for i := range lists {
		lists[i].OtherJar = p.Program != nil && p.Program.Changed
		for d := range lists[i].Data {
			data := &lists[i].Data[d]
			data.CopiesBack = data.CopiesBack && status.HandOverMode != driver.Alone
		}
	}
	a := machineAnswer{Result: *needs.Check(ctx, needs.Options{Boot: d.host.Boot(), OwnRestart: d.supervisor.Traits().Indirect, Served: d.served,
		ManualStart: d.file.Accepts(config.AcceptManualStart), VolatileData: d.file.Accepts(config.AcceptVolatileData)}, lists...)}
	if p.Details == nil {
		p.Details = map[string]string{}
	}
	for _, f := range a.Findings {
		if f.Verdict == needs.LosesAtCreation {
			a.atCreation = append(a.atCreation, harmOf(record.HarmLosesData, f, p.Details))
		}
		sameSetting := func(h record.Harm) bool { return h.Setting == f.Setting && f.Setting != "" && !f.OfCompanion }
		switch why := reasonOf(f); {
		case f.Verdict == needs.LosesData: // it replaces the driver's error about the same setting, because it also refuses a hold
			p.Harms = slices.DeleteFunc(p.Harms, sameSetting)
			a.harms = append(a.harms, harmOf(record.HarmLosesData, f, p.Details))
		case slices.ContainsFunc(p.Harms, sameSetting):
			p.Details[p.Harms[slices.IndexFunc(p.Harms, sameSetting)].CauseID()] = f.Detail
		case f.Verdict == needs.Refuses:
			a.harms = append(a.harms, harmOf(record.HarmUnmetNeed, f, p.Details))
		case len(a.caveats) < maxNeedCaveats || slices.Contains([]needs.Verdict{needs.StaysDown, needs.StopsBoot, needs.LosesAtBoot, needs.LosesAtCreation}, f.Verdict):
			a.caveats, p.Details[why.Value().CauseID()] = append(a.caveats, d.caveatOf(f, why)), f.Detail
		}
	}
	if len(lists) > 0 {
		p.process = lists[0].Process
		if c := lists[0].Container(); c != nil && c.NoNewImage != nil && d.file.UpgradesImage() && d.file.Upgrades() {
			why := reason.New(record.ReasonUnit, "%s", c.NoNewImage.Cause).Advise("%s", c.NoNewImage.Advice)
			a.caveats = append(a.caveats, driver.Obstacle(record.ObstacleUnsupported, why, record.ActionUpgrade, record.ActionUpgradeSeries))
		}
	}
	d.checkNextVersion(ctx, status, p, lists, &a)
	for _, caveat := range a.caveats {
		p.Caveats = append(p.Caveats, caveat.Caveat())
	}
	p.AddNotChecked(strings.Join(a.NotChecked, "; "))
	p.Harms, p.machine = append(p.Harms, a.harms...), a
}

// served implements needs.Options.Served.
func (d *Datastore) served(ctx context.Context, at *net.TCPAddr) (chain []*x509.Certificate) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	_ = d.server.with(func(driver.Driver) error { // for the lock on the config
		chain = d.server.config.ReadChain(ctx, at.String(), new(tls.Config), d.kind.StartTLS)
		return nil
	})
	return chain
}

func harmOf(kind record.HarmKind, f needs.Finding, details map[string]string) record.Harm {
	h := record.Harm{Kind: kind, Setting: f.Setting, Cause: record.AsSentence(f.Cause), Advice: record.AsSentence(f.Advice)}
	details[h.CauseID()] = strings.TrimSpace(details[h.CauseID()] + " " + f.Detail)
	return h
}

func reasonOf(f needs.Finding) *reason.Reason {
	key, subject := record.ReasonUnmetNeed, f.Cause
	switch f.Verdict {
	case needs.StaysDown, needs.StopsBoot, needs.MayFailAtBoot:
		key = record.ReasonNoStartAtBoot
	case needs.LosesAtBoot, needs.DataGoneAtBoot:
		key = record.ReasonDataGoneAtBoot
	case needs.LosesAtCreation:
		key = record.ReasonDataNotKept
	case needs.DiffersAtCreation:
		key = record.ReasonOtherContainer
	}
	if f.Verdict == needs.StaysDown {
		subject = f.Setting
	}
	return reason.New(key, "%s", f.Cause).Advise("%s", f.Advice).On(subject)
}

// caveatOf says what an unmet need that is no harm means for a run.
func (d *Datastore) caveatOf(f needs.Finding, why *reason.Reason) record.NodeReason {
	switch verdict := f.Verdict; {
	case verdict == needs.DiffersAtCreation && f.Setting == supervisor.ImageSetting: // that is what an upgrade is for
		return driver.Obstacle(record.ObstacleRisk, why, record.ActionRestart, record.ActionReboot, record.ActionLeave)
	case verdict == needs.LosesAtCreation:
		return driver.Obstacle(record.ObstacleDataLoss, why, record.ActionUpgrade, record.ActionUpgradeSeries)
	case verdict == needs.Warns, verdict == needs.DiffersAtCreation:
		return driver.Obstacle(record.ObstacleRisk, why, record.StopActions...)
	case verdict == needs.LosesAtBoot:
		return driver.Obstacle(record.ObstacleDataLoss, why, record.ActionReboot)
	case (verdict == needs.StaysDown || verdict == needs.StopsBoot) && d.machineCheck.rebootsBySupervisor():
		return driver.Obstacle(record.ObstacleUnsupported, why, record.ActionReboot)
	}
	return driver.Obstacle(record.ObstacleBadBoot, why, record.ActionReboot)
}

// after returns what is known after this answer. If the answer is incomplete, the earlier findings that it lacks remain.
func (a machineAnswer) after(earlier machineAnswer, incomplete bool) machineAnswer {
	if !incomplete {
		return a
	}
	for _, h := range earlier.harms {
		if !slices.Contains(a.harms, h) {
			a.harms = append(slices.Clip(a.harms), h)
		}
	}
	for _, caveat := range earlier.caveats {
		if !slices.ContainsFunc(a.caveats, func(c record.NodeReason) bool { return c.CauseID() == caveat.CauseID() }) {
			a.caveats = append(slices.Clip(a.caveats), caveat)
		}
	}
	return a
}
