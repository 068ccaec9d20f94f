package datastore

import (
	"crypto/x509"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// The intervals at which the agent repeats a prediction, or reads the certificates again, although it has noticed no change.
const (
	usualInterval    = time.Hour
	expiringInterval = 5 * time.Minute  // while a certificate expires soon
	harmInterval     = 30 * time.Second // while there is a harm, an unmet need, an expired certificate or a pending edit, which may end without a change of any file
	membersInterval  = time.Minute      // for a primary whose hand-over depends on the logins and settings of the other members
	firstRetry       = 5 * time.Second  // doubles with each failure
	lastRetry        = 10 * time.Minute
)

// predictionCache keeps the latest prediction and the server's certificates for status checks. refresh.go keeps them fresh.
type predictionCache struct {
	edits editWatch

	mu sync.Mutex // guards the fields below; no other lock is taken, and no I/O is done, while mu is held

	predicting schedule
	predicted  bool             // true once a prediction has had a result
	next       record.NextStart // lacks the harms of certificates and of needs
	process    start            // the process for which next was predicted
	files      []string         // see driver.Prediction
	machine    machineAnswer

	reading schedule
	ports   []port

	hasReported bool // true once report() has returned a result that is not Pending
}

// schedule says when the prediction or the certificates were last refreshed, and when the next refresh is due.
type schedule struct {
	asked, due time.Time
	backoff    time.Duration // 0 after a success
}

// advance records an attempt. The jitter keeps agents that have started together from refreshing at the same time.
func (s *schedule) advance(asked time.Time, interval time.Duration, failed bool) {
	if failed {
		s.backoff = min(max(2*s.backoff, firstRetry), lastRetry)
		interval = min(interval, s.backoff)
	} else {
		s.backoff = 0
	}
	s.asked, s.due = asked, time.Now().Add(interval-rand.N(interval/10))
}

// keepPrediction records the prediction of an ordinary restart, unless a later one is known. A known harm stays if the prediction
// has failed, or could not judge that harm.
func (o *predictionCache) keepPrediction(began time.Time, status *serverStatus, p *prediction) {
	o.edits.note(began, status, p)
	waits := len(o.edits.latest().pending()) > 0
	o.mu.Lock()
	defer o.mu.Unlock()
	if began.Before(o.predicting.asked) {
		return
	}
	failed := p.failed()
	unable := p.err != nil && !failed
	o.machine = p.machine.after(o.machine, (failed || p.machine.Unfinished) && o.process == status.last)
	if failed {
		o.next.NotChecked = true
	} else {
		harms := slices.DeleteFunc(slices.Clone(p.Harms), func(h record.Harm) bool {
			return h.Kind == record.HarmExpiredCertificate || slices.Contains(p.machine.harms, h) || status.Role == record.RolePrimary && raisesLimit(h, p.Limits)
		})
		for _, known := range o.next.Harms {
			repeated := slices.ContainsFunc(p.Harms, func(h record.Harm) bool { return h.Kind == known.Kind && h.Setting == known.Setting })
			if o.process == status.last && !repeated && (unable || slices.Contains(p.Undecided, known.Kind)) {
				harms = append(harms, known)
			}
		}
		o.next = record.NextStart{Harms: harms, Changes: len(p.Changes) + p.MoreChanges, NotChecked: p.NotChecked != "" || !p.byDriver}
		o.predicted, o.process = o.predicted || len(p.Undecided) == 0, status.last
	}
	if files := slices.Concat(p.Files, p.programs); len(files) > 0 {
		for i := 0; p.process != nil && p.process.Container() != nil && i < len(files); i++ {
			files[i] = p.process.Reach(files[i])
		}
		o.files = files
	}
	interval := usualInterval
	if p.ofMembers {
		interval = membersInterval
	}
	if len(o.next.Harms)+len(o.machine.harms)+len(o.machine.caveats) > 0 || waits {
		interval = harmInterval
	}
	refused := slices.ContainsFunc(p.Harms, func(h record.Harm) bool { // the members may just be joining
		return h.Kind == record.HarmNoHandOver || h.Kind == record.HarmFailover
	})
	o.predicting.advance(began, interval, failed || refused || len(p.Undecided) > 0 || p.machine.Unfinished)
}

// failed reports whether the driver has not predicted, although it may be able to.
func (p *prediction) failed() bool {
	_, unable := errors.AsType[driver.UnableError](p.err)
	return p.err != nil && !unable
}

// raisesLimit reports whether a primary's harm comes from a limit that it raises. That is the ordinary state after the limit has been
// raised in the files of all nodes. Only a plan knows the files of the standbys, and so can distinguish that state from a mistake.
func raisesLimit(h record.Harm, limits []record.ReplicaLimit) bool {
	return h.Kind == record.HarmReplicaLimit && slices.ContainsFunc(limits, func(l record.ReplicaLimit) bool { return l.Name == h.Setting && l.After > l.Before })
}

// keepPorts records a reading of the certificates, unless a later one is known. A port that could not be read keeps its last
// certificate. keepPorts returns what is known afterwards.
func (o *predictionCache) keepPorts(began time.Time, ports []port) []port {
	o.mu.Lock()
	defer o.mu.Unlock()
	if began.Before(o.reading.asked) {
		return o.ports
	}
	interval, failed := usualInterval, false
	for i := range ports {
		p := &ports[i]
		if at := slices.IndexFunc(o.ports, func(known port) bool { return known.Name == p.Name }); p.unread && at >= 0 {
			p.Certificate, p.rejected = o.ports[at].Certificate, o.ports[at].rejected
		}
		failed = failed || p.unread
		switch {
		case p.NotAfter.IsZero():
		case p.Expired(began):
			interval = min(interval, harmInterval)
		case p.ExpiresSoon(began.Add(usualInterval)): // look ahead, so that no warning is given for a certificate that was replaced long ago
			interval = min(interval, expiringInterval, p.NotAfter.Sub(began)+time.Second)
		}
	}
	o.ports = ports
	o.reading.advance(began, interval, failed)
	return ports
}

// predictSoon makes the prediction due.
func (o *predictionCache) predictSoon() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.predicting.due = time.Time{}
}

// dueTimes returns when the prediction and the certificates are due, and what the prediction depends on.
func (o *predictionCache) dueTimes() (predict, read time.Time, depends dependencies) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.predicting.due, o.reading.due, dependencies{o.files, o.machine.Watch}
}

// chains returns the certificates of the next start.
func (o *predictionCache) chains() [][]*x509.Certificate {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.machine.Chains
}

// caveats returns the unmet needs that are no harms. A server that is down has none, so that nothing keeps it from being started.
func (o *predictionCache) caveats(status *serverStatus) []record.NodeReason {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !status.answers() {
		return nil
	}
	return o.machine.caveats
}

// report returns the facts for a status check. The certificates are reported even if the server does not answer, because they may be
// the reason.
func (o *predictionCache) report(status *serverStatus) (_ *record.NextStart, certificates []record.Certificate) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, p := range o.ports {
		if !p.NotAfter.IsZero() {
			certificates = append(certificates, p.Certificate)
		}
	}
	if !status.answers() {
		return nil, certificates
	}
	next := o.next
	next.Harms = slices.Concat(next.Harms, o.machine.harms, certificateHarms(o.ports))
	unread := o.reading.asked.IsZero() || len(certificates) < len(o.ports)
	// An unreadable port must hide neither a harm nor the fact that it was fixed.
	o.hasReported = o.hasReported || o.predicted && !unread || len(next.Harms) > 0
	next.Pending, next.NotChecked = !o.hasReported, next.NotChecked || unread
	return &next, certificates
}
