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

// Format is the message format that a hook's receiver expects.
type Format string

// The formats.
const (
	FormatCloudEvents  Format = "cloudevents"
	FormatSlack        Format = "slack"
	FormatPagerDuty    Format = "pagerduty"
	FormatAlertmanager Format = "alertmanager"
)

// Hook configures a destination for run events.
type Hook struct {
	Name   string
	Format Format
	// These files are reread before each attempt. The contents of URLFile and SecretFile never appear in a log, error or record.
	URLFile, SecretFile string
	CAFile              string             // the root certificates for verifying the receiver; the system's by default
	On                  []record.EventType // the event types to send
	MinRank             record.Rank        // the least harmful findings to send; the default depends on the format
	Clusters            []string           // patterns for cluster names
	Children            bool               // if true, the hook also receives the events of a campaign's child runs
	Addresses           []netip.Prefix     // the allowed networks; by default, all except refusedByDefault
	// Matchers maps each label of a silence to a regexp, which may contain {cluster} and {node}. The default is DefaultMatchers.
	Matchers map[string]string
}

// DefaultMatchers match the labels that the Prometheus inventory puts on node targets.
var DefaultMatchers = map[string]string{"cluster": "{cluster}", "node": "{node}"}

const (
	dialTimeout = 5 * time.Second
	// sendTimeout limits one attempt, including the response.
	sendTimeout = 15 * time.Second
)

// hook adds an HTTP client and runtime state to a Hook.
type hook struct {
	Hook
	http    *http.Client
	roots   *transport.Credentials // nil for the system's root certificates
	log     hclog.Logger
	ahead   atomic.Int64 // how far the receiver's clock is ahead of ours, in nanoseconds
	repairs atomic.Int64 // see Notifier.Repairs

	mu      sync.Mutex // held while the files are read
	last    *receiver  // the most recent valid contents of the files
	failed  string     // the error from the last read of the files, or ""
	gone    string     // the URL that answered 410 Gone: nothing more is sent to that URL
	failure failure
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

// eventFilter selects the events to send to a hook. It must see a run's events in order.
type eventFilter struct {
	hook *hook
	run  *record.Run
	// waits is true if the run was waiting for an operator before the next event.
	waits bool
}

// wants reports whether the next event should be sent to the hook.
func (s *eventFilter) wants(e *record.Event) bool {
	return s.names(e) && (s.run.Parent == nil || s.hook.followsChildren() || s.hook.addsToCampaign(e))
}

// names reports whether the hook subscribes to the type of the next event. Except for CloudEvents, a run.waiting event counts only
// if it begins or ends a wait for an operator. Alertmanager hooks need these events too, because such waits affect silences.
func (s *eventFilter) names(e *record.Event) bool {
	on := s.hook.On
	if s.hook.Format == FormatAlertmanager {
		if e.Type == record.EventNodeState { // work on a failed node has stopped, so its alerts must fire again
			return e.Data["state"] == string(record.NodeFailed) || e.Data["state"] == string(record.NodeUnknown)
		}
		on = []record.EventType{record.EventBatchStarted, record.EventBatchFinished, record.EventRunWaiting, record.EventWritesDown, record.EventWritesUp}
	}
	if e.Type != record.EventRunWaiting || s.hook.Format == FormatCloudEvents {
		return slices.Contains(on, e.Type) || s.hook.alsoGets(e)
	}
	before := s.waits
	s.waits = waitsForPerson(e)
	return slices.Contains(on, e.Type) && (before || s.waits)
}

// alsoGets reports whether an event is sent even though the hook does not subscribe to its type. Without these events, the
// subscribed events would be misleading.
func (h *hook) alsoGets(e *record.Event) bool {
	if h.Format == FormatAlertmanager {
		return false
	}
	switch e.Type {
	case record.EventMaintenanceStuck, record.EventMaintenanceLeftOn:
		return slices.Contains(h.On, record.EventRunFinished)
	case record.EventMaintenanceExited:
		return e.Data["was_stuck"] == true && slices.Contains(h.On, record.EventRunFinished)
	case record.EventWritesDown, record.EventWritesUp:
		return slices.Contains(h.On, record.EventRunFinished) || slices.Contains(h.On, record.EventRunWaiting)
	case record.EventChildWaiting:
		// A hook that follows child runs already receives the child's own event.
		return slices.Contains(h.On, record.EventRunWaiting) && !h.followsChildren()
	case record.EventBatchUnhealthy:
		// This event need not page anyone, because either the batch recovers or its node fails.
		return h.Format != FormatPagerDuty && (slices.Contains(h.On, record.EventRunWaiting) || slices.Contains(h.On, record.EventBatchChecking))
	}
	return false
}
