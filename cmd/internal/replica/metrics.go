package replica

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// metrics are the metrics of one replica. Each replica has its own registry, so that several replicas can share a process.
// Label cardinality is bounded by the number of clusters, or by maxMeasuredPlaybooks.
type metrics struct {
	registry                 *prometheus.Registry
	leading, term            prometheus.Gauge
	takeovers                prometheus.Counter
	takeover                 prometheus.Histogram
	takeoverPhases           *prometheus.HistogramVec // labelled by phase
	losses                   *prometheus.CounterVec   // labelled by reason
	ended                    *prometheus.CounterVec   // labelled by state
	leftDown                 prometheus.Counter
	rollbacks                *prometheus.CounterVec // labelled by state
	commits                  *prometheus.CounterVec // labelled by result
	commit                   prometheus.Histogram
	dispatches               *prometheus.CounterVec // labelled by result
	storeErrors              *prometheus.CounterVec // labelled by call and kind
	etcdErrors               *prometheus.CounterVec // labelled by call and code
	schedules                *prometheus.CounterVec // labelled by state and reason
	notifySent, notifyFailed *prometheus.CounterVec // labelled by hook
	playbooks                *playbookMetrics
}

// takeoverBuckets and commitBuckets are in seconds.
var (
	takeoverBuckets = []float64{.01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 120}
	commitBuckets   = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
)

// newMetrics creates a replica's metrics. The stats() callback returns false while the replica is not the leader.
func newMetrics(storeUnavailable func() bool, stats func() (controller.Stats, bool), credentials certificates, playbooks *playbookMetrics) *metrics {
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return prometheus.NewCounterVec(prometheus.CounterOpts{Name: "replicante_" + name, Help: help}, labels)
	}
	m := &metrics{
		playbooks: playbooks,

		registry: prometheus.NewRegistry(),
		leading:  prometheus.NewGauge(prometheus.GaugeOpts{Name: "replicante_leading", Help: "1 while this replicore process leads."}),
		term:     prometheus.NewGauge(prometheus.GaugeOpts{Name: "replicante_term", Help: "The latest term that this replicore process began."}),
		takeovers: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "replicante_takeovers_total", Help: "How often this replicore process began to lead."}),
		takeover: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "replicante_takeover_seconds",
			Help: "Time from the election of this replicore process until all open runs continued.", Buckets: takeoverBuckets}),
		takeoverPhases: prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "replicante_takeover_phase_seconds",
			Help:    "Duration of the phases of a takeover: term (beginning a term), runs (reading nodes and claiming runs).",
			Buckets: takeoverBuckets}, []string{"phase"}),
		losses: counter("leaderships_lost_total", "How often this replicore process stopped leading, by the reason in the log.", "reason"),
		ended:  counter("runs_ended_total", "Runs that ended while this replicore process was the leader, by their final state.", "state"),
		leftDown: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "replicante_runs_ended_with_writes_down_total", Help: "Runs that ended while one of their shards took no writes, unless that downtime was announced."}),
		rollbacks: counter("rollbacks_total", "Rollbacks that ended while this replicore process was the leader, by result: DONE, FAILED, CANCELLED.", "state"),
		commits: counter("commits_total",
			"Attempts to commit a decision about a run, by result: ok, unavailable, stale_term, conflict, other.", "result"),
		commit: prometheus.NewHistogram(prometheus.HistogramOpts{Name: "replicante_commit_seconds",
			Help: "Duration of successful commits.", Buckets: commitBuckets}),
		dispatches: counter("dispatches_total",
			"Actions sent to agents, by result: accepted, exists, rejected, fenced, not_sent, unknown.", "result"),
		storeErrors: counter("store_errors_total",
			"Failed calls to the primary store, by method and kind: unavailable, unusable, stale_term, conflict, other.", "call", "kind"),
		etcdErrors: counter("etcd_errors_total", "Failed calls of etcd, by method and gRPC code.", "call", "code"),
		schedules: counter("schedule_results_total",
			"How often this replicore process handled a due schedule, by result (STARTED, SKIPPED, REJECTED) and reason code.", "state", "reason"),
		notifySent:   counter("notify_sent_total", "Messages from this replicore process that a hook accepted.", "hook"),
		notifyFailed: counter("notify_failed_total", "Failed attempts by this replicore process to send a message to a hook.", "hook"),
	}
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.leading, m.term, m.takeovers, m.takeover, m.takeoverPhases, m.losses, m.ended, m.leftDown, m.rollbacks, m.commits, m.commit, m.dispatches,
		m.storeErrors, m.etcdErrors, m.schedules, m.notifySent, m.notifyFailed, statsCollector{stats}, credentials, playbooks,
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "replicante_store_unavailable",
			Help: "1 while the primary store does not answer this replicore process."}, func() float64 {
			if storeUnavailable() {
				return 1
			}
			return 0
		}))
	for _, state := range []record.RunState{record.RunDone, record.RunFailed, record.RunCancelled} {
		m.ended.WithLabelValues(string(state))
	}
	for _, state := range []record.RollbackState{record.RollbackDone, record.RollbackFailed, record.RollbackCancelled} {
		m.rollbacks.WithLabelValues(string(state))
	}
	for _, result := range []string{"ok", "unavailable", "stale_term", "conflict", "other"} {
		m.commits.WithLabelValues(result)
	}
	for _, result := range []string{"accepted", "exists", "rejected", "fenced", "not_sent", "unknown"} {
		m.dispatches.WithLabelValues(result)
	}
	return m
}

// notified counts an attempt to deliver to a hook.
func (m *metrics) notified(hook string, delivered bool) {
	if delivered {
		m.notifySent.WithLabelValues(hook).Inc()
	} else {
		m.notifyFailed.WithLabelValues(hook).Inc()
	}
}

// scheduleResult counts the outcome each time a schedule is due.
func (m *metrics) scheduleResult(state record.FiringState, code string) {
	m.schedules.WithLabelValues(string(state), code).Inc()
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{})
}

// errorKind returns the metric label for a store error. It returns "" for nil, and for normal results such as "not found".
func errorKind(err error) string {
	switch {
	case err == nil, errors.Is(err, store.ErrNotFound), errors.Is(err, store.ErrExists), errors.Is(err, store.ErrKeyReused):
		return ""
	case errors.Is(err, store.ErrUnavailable):
		return "unavailable"
	case errors.Is(err, store.ErrUnusable):
		return "unusable"
	case errors.Is(err, store.ErrStaleTerm):
		return "stale_term"
	case errors.Is(err, store.ErrConflict):
		return "conflict"
	}
	return "other"
}

// countedStore counts and times the commits of a store.
type countedStore struct {
	*store.Interceptor
	m *metrics
}

func (s countedStore) Commit(ctx context.Context, term int64, commit record.Commit) error {
	begun := time.Now()
	err := s.Interceptor.Commit(ctx, term, commit)
	if err != nil {
		result := errorKind(err)
		if result == "" {
			result = "other"
		}
		s.m.commits.WithLabelValues(result).Inc()
		return err
	}
	s.m.commit.Observe(time.Since(begun).Seconds())
	s.m.commits.WithLabelValues("ok").Inc()
	for i := range commit.Events {
		switch commit.Events[i].Type {
		case record.EventRunRetried:
			s.m.playbooks.runChanged(commit.Run.Playbook.Name)
		case record.EventRunFinished:
			s.m.playbooks.runChanged(commit.Run.Playbook.Name)
			if commit.Run.Campaign == nil {
				s.m.ended.WithLabelValues(string(commit.Run.State)).Inc()
				if data := commit.Events[i].Data; data["writes_down"] != nil && data["announced"] == nil {
					s.m.leftDown.Inc()
				}
			}
		case record.EventRunRolledBack, record.EventRunRollbackFailed:
			s.m.rollbacks.WithLabelValues(string(commit.Run.Rollback.State)).Inc()
		}
	}
	return nil
}

// countedAgents counts the actions that are sent to agents.
type countedAgents struct {
	*agentclient.Client
	m *metrics
}

func (a countedAgents) Post(ctx context.Context, agent wire.Agent, action wire.ActionRequest, wait time.Duration) (wire.Action, error) {
	answer, err := a.Client.Post(ctx, agent, action, wait)
	result := "unknown"
	switch {
	case err == nil:
		result = "accepted"
	case errors.Is(err, wire.ErrExists):
		result = "exists"
	case errors.Is(err, wire.ErrRejected):
		result = "rejected"
	case errors.As(err, new(*wire.Fenced)):
		result = "fenced"
	case errors.Is(err, wire.ErrNotSent):
		result = "not_sent"
	}
	a.m.dispatches.WithLabelValues(result).Inc()
	return answer, err
}
