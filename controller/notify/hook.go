package notify

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
)

// Format is what the receiver of a hook understands.
type Format string

// The formats.
const (
	FormatCloudEvents  Format = "cloudevents"
	FormatSlack        Format = "slack"
	FormatPagerDuty    Format = "pagerduty"
	FormatAlertmanager Format = "alertmanager"
)

// Hook is where events of runs are sent.
type Hook struct {
	Name   string
	Format Format
	// These files are read before each try. What URLFile and SecretFile hold is in no log, error or record.
	URLFile, SecretFile string
	CAFile              string             // the roots that prove the receiver; "": those of the system
	On                  []record.EventType // the events that it is told of
	Clusters            []string           // patterns
	Children            bool               // it is told of the runs that campaigns start, too
	Addresses           []netip.Prefix     // where the receiver may be; none: everywhere but at addresses that are refused by default
	Matchers            map[string]string  // of silences: the regular expression of each label, with {cluster} and {node}; none: DefaultMatchers
}

// DefaultMatchers are for the labels that the inventory for Prometheus gives the targets of nodes.
var DefaultMatchers = map[string]string{"cluster": "{cluster}", "node": "{node}"}

const (
	dialTimeout = 5 * time.Second
	// sendTimeout bounds a try, with its answer.
	sendTimeout = 15 * time.Second
)

// hook is a Hook with what it needs for sending.
type hook struct {
	Hook
	http  *http.Client
	roots *transport.Credentials // nil: those of the system
	log   hclog.Logger
	ahead atomic.Int64 // of this clock, the one of the receiver, in nanoseconds

	mu     sync.Mutex // held while the files are read
	last   *receiver  // that could be used
	failed string     // why the files could not be used when they were read last
	gone   string     // the URL that answered 410 Gone: nothing more is sent there
}

func newHook(given Hook, log hclog.Logger) (*hook, error) {
	h := &hook{Hook: given, log: log.Named("notify").With("hook", given.Name)}
	if len(h.Matchers) == 0 {
		h.Matchers = DefaultMatchers
	}
	if _, err := h.receiver(); err != nil {
		return nil, err
	}
	if given.CAFile != "" {
		var err error
		if h.roots, err = transport.NewCredentials(transport.TLSFiles{CAFile: given.CAFile}, h.log); err != nil {
			return nil, fmt.Errorf("ca_file: %w", err)
		}
	}
	h.http = transport.NewClient(transport.ClientConfig{
		DialTimeout: dialTimeout, Timeout: sendTimeout, IdlePerHost: atOnce, IdleTimeout: time.Minute, KeepSpare: true,
		TLS: h.roots, ForPeople: true, Refuse: given.refuses,
	})
	return h, nil
}

// sieve finds, among the events of a run in their order, those that a hook is told of.
type sieve struct {
	hook *hook
	run  *record.Run
	// waits is whether the run waited for a person before.
	waits bool
}

// wants reports whether the hook is told of the next event.
func (s *sieve) wants(e *record.Event) bool {
	return s.names(e) && (s.run.Parent == nil || s.hook.followsChildren() || s.hook.addsToCampaign(e))
}

// names reports whether the hook is for the type of the next event. People are told only of waits that one of them has to end, and of their end.
// These change what is silenced, as batches do.
func (s *sieve) names(e *record.Event) bool {
	on := s.hook.On
	if s.hook.Format == FormatAlertmanager {
		if e.Type == record.EventNodeState { // nobody works any longer on a node that failed: its alerts have to be heard
			return e.Data["state"] == string(record.NodeFailed) || e.Data["state"] == string(record.NodeUnknown)
		}
		on = []record.EventType{record.EventBatchStarted, record.EventBatchFinished, record.EventRunWaiting}
	}
	if e.Type != record.EventRunWaiting || s.hook.Format == FormatCloudEvents {
		return slices.Contains(on, e.Type) || s.hook.alsoGets(e)
	}
	before := s.waits
	s.waits = waitsForPerson(e)
	return slices.Contains(on, e.Type) && (before || s.waits)
}

// alsoGets reports whether the hook gets an event without naming its type, because the types that it names would mislead without it.
func (h *hook) alsoGets(e *record.Event) bool {
	if h.Format == FormatAlertmanager {
		return false
	}
	switch e.Type {
	case record.EventMaintenanceStuck, record.EventMaintenanceLeftOn:
		return slices.Contains(h.On, record.EventRunFinished)
	case record.EventMaintenanceExited:
		return e.Data["was_stuck"] == true && slices.Contains(h.On, record.EventRunFinished)
	case record.EventChildWaiting: // unless the child tells of it
		return slices.Contains(h.On, record.EventRunWaiting) && !h.followsChildren()
	case record.EventBatchUnhealthy: // it pages nobody: the batch recovers, or its node fails
		return h.Format != FormatPagerDuty && (slices.Contains(h.On, record.EventRunWaiting) || slices.Contains(h.On, record.EventBatchChecking))
	}
	return false
}
