package config

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// Hook configures a receiver for the events of runs and clusters.
type Hook struct {
	Name       string `key:"name" need:"write for example name: dba-chat" pattern:"id" usage:"name of the hook, as logs, metrics and replictl show it"`
	Format     string `key:"format" choices:"cloudevents slack pagerduty alertmanager" empty:"unset" usage:"cloudevents, slack, pagerduty or alertmanager (default: cloudevents)"`
	URLFile    string `key:"url_file" need:"write the path of a file with the URL of the receiver" usage:"file with the receiver's URL and nothing else; it is read for each message"`
	SecretFile string `key:"secret_file" usage:"file with the signing secret for cloudevents, or the integration key for pagerduty"`
	CAFile     string `key:"ca_file" usage:"file with the root certificates that verify the receiver (default: the system's roots)"`
	// Events also accepts its former name "on", and "true", because YAML 1.1 tools such as Ansible read "on" as a boolean.
	Events    []string          `key:"events" was:"on true" usage:"the event types to send (default: run.finished, run.waiting and schedule.not_started)"`
	MinRank   string            `key:"min_rank" choices:"writes redundancy restart visibility" empty:"unset" usage:"the least harmful rank of the findings that cluster.finding sends: writes, redundancy, restart or visibility (default: writes for pagerduty, otherwise visibility, which is all)"`
	Clusters  []string          `key:"clusters" usage:"the clusters whose events are sent, as names or patterns (default: all)"`
	Children  bool              `key:"children" usage:"also send the events of runs that a campaign has started. This is always on if the hook sets clusters"`
	Addresses []string          `key:"addresses" usage:"the networks that the hook may connect to (default: all except link-local addresses and cloud metadata services)"`
	Matchers  map[string]string `key:"matchers" usage:"selects the alerts to silence in Alertmanager, with a regular expression for each label. {cluster} and {node} are replaced by the names of the cluster and the node (default: {cluster: '{cluster}', node: '{node}'})"`
}

// The formats of hooks.
const (
	formatCloudEvents  = "cloudevents"
	formatSlack        = "slack"
	formatPagerDuty    = "pagerduty"
	formatAlertmanager = "alertmanager"
)

// defaultEvents lists the event types that a hook gets unless it sets "events".
var defaultEvents = []string{string(record.EventRunFinished), string(record.EventRunWaiting), string(record.EventScheduleNotStarted)}

func (h *Hook) complete() {
	if h.Format == "" {
		h.Format = formatCloudEvents
	}
	if len(h.Events) == 0 && h.Format != formatAlertmanager {
		h.Events = defaultEvents
	}
	if len(h.Clusters) == 0 {
		h.Clusters = []string{"*"}
	}
}

// Networks returns the networks that the hook may connect to.
func (h *Hook) Networks() []netip.Prefix { return networksOf(h.Addresses) }

// networksOf parses networks that have already been validated.
func networksOf(texts []string) []netip.Prefix {
	var networks []netip.Prefix
	for _, text := range texts {
		if network, err := parseNetwork(text); err == nil {
			networks = append(networks, network)
		}
	}
	return networks
}

// parseNetwork reads a network, or a single address.
func parseNetwork(text string) (netip.Prefix, error) {
	if address, err := netip.ParseAddr(text); err == nil {
		return address.Prefix(address.BitLen())
	}
	return netip.ParsePrefix(text)
}

var clusterPattern = regexp.MustCompile(`^[A-Za-z0-9._*?-]{1,253}$`)

func checkHooks(s *source, hooks []Hook) {
	names := map[string]bool{}
	for i := range hooks {
		h, key := &hooks[i], fmt.Sprintf("notify[%d]", i)
		checkID(s, key+".name", h.Name)
		if names[h.Name] {
			s.invalid(key+".name", "another hook is already named %s; choose a different name", h.Name)
		}
		names[h.Name] = true
		h.check(s, key)
	}
}

func (h *Hook) check(s *source, key string) {
	if formats := []string{formatCloudEvents, formatSlack, formatPagerDuty, formatAlertmanager}; !slices.Contains(formats, h.Format) {
		s.invalid(key+".format", "must be one of %s, not %q", strings.Join(formats, ", "), h.Format)
		return
	}
	if h.URLFile == "" {
		s.invalid(key+".url_file", "is missing; write the path of a file with the URL of the receiver")
	}
	for name, file := range map[string]string{"url_file": h.URLFile, "secret_file": h.SecretFile, "ca_file": h.CAFile} {
		if file != "" && !filepath.IsAbs(file) {
			s.invalid(key+"."+name, "is not an absolute path")
		}
	}
	for _, pattern := range h.Clusters {
		if !clusterPattern.MatchString(pattern) {
			s.invalid(key+".clusters", "%q is not a valid pattern; use letters (a to z), digits, ., _ and -, * for any characters and ? for one", pattern)
		}
	}
	for _, text := range h.Addresses {
		if _, err := parseNetwork(text); err != nil {
			s.invalid(key+".addresses", "%q is not a network; write for example 10.1.0.0/16 or 10.1.2.3", text)
		}
	}
	asksForFindings := slices.Contains(h.Events, string(record.EventClusterFinding))
	if h.MinRank != "" && !slices.Contains(record.Ranks, record.Rank(h.MinRank)) {
		s.invalid(key+".min_rank", "must be one of writes, redundancy, restart, visibility, not %q", h.MinRank)
	} else if h.MinRank != "" && !asksForFindings {
		s.invalid(key+".min_rank", "applies only to findings; add %s to events", record.EventClusterFinding)
	}
	for _, event := range h.Events {
		switch kind := record.EventType(event); {
		case kind == record.EventScheduleNotStarted, kind == record.EventClusterWritesDown, kind == record.EventClusterFinding:
		case kind == record.EventClusterFindingEnded:
			if !asksForFindings {
				s.invalid(key+".events", "%s only ends a finding; add %s, which sends both events", event, record.EventClusterFinding)
			}
		case kind == record.EventClusterWritesUp:
			if !slices.Contains(h.Events, string(record.EventClusterWritesDown)) {
				s.invalid(key+".events", "%s only ends an outage; add %s, which sends both events", event, record.EventClusterWritesDown)
			}
		case !slices.Contains(record.EventTypes, kind):
			s.invalid(key+".events", "%q is not an event type; use a type from docs/reference/events.md, such as run.finished", event)
		case h.Format == formatPagerDuty && !slices.Contains(defaultEvents, event):
			s.invalid(key+".events", "%s cannot open or resolve an incident; use run.finished, run.waiting, schedule.not_started, cluster.writes_down or cluster.finding", event)
		}
	}
	switch {
	case h.Format == formatSlack && h.SecretFile != "":
		s.invalid(key+".secret_file", "is not used for Slack, whose URL is the secret; remove it")
	case h.Format == formatAlertmanager && h.SecretFile != "":
		s.invalid(key+".secret_file", "is not used for Alertmanager; put the user name and password in the URL instead")
	case h.Format == formatPagerDuty && h.SecretFile == "":
		s.invalid(key+".secret_file", "is missing; write the path of a file with the PagerDuty integration key")
	case h.SecretFile == "" && h.Format != formatSlack && h.Format != formatAlertmanager:
		s.invalid(key+".secret_file", "is missing; write the path of a file with the secret for signing events")
	}
	if h.Format == formatAlertmanager {
		h.checkSilences(s, key)
	} else if len(h.Matchers) > 0 {
		s.invalid(key+".matchers", "applies only to the alertmanager format; remove it")
	}
}

// labelName matches a valid Prometheus label name.
var labelName = regexp.MustCompile(`^[a-zA-Z_][a-zA-Z0-9_]*$`)

// checkSilences validates an Alertmanager hook. It rejects matchers that would silence too many alerts, or none.
func (h *Hook) checkSilences(s *source, key string) {
	if len(h.Events) > 0 {
		s.invalid(key+".events", "does not apply to an Alertmanager hook, which silences nodes while their batch is open; remove it")
	}
	byNode := false
	for label, value := range h.Matchers {
		byNode = byNode || strings.Contains(value, "{node}")
		if !labelName.MatchString(label) {
			s.invalid(key+".matchers", "%q is not a valid label name", label)
		}
		if _, err := regexp.Compile(strings.NewReplacer("{node}", "(n)", "{cluster}", "c").Replace(value)); err != nil {
			s.invalid(key+".matchers", "the value of %s is not a regular expression: %v", label, err)
		}
	}
	if !byNode && len(h.Matchers) > 0 {
		s.invalid(key+".matchers", `must have a label with {node}, or all alerts would be silenced; write for example {node: "{node}"}`)
	}
}
