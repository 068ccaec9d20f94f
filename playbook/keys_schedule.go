package playbook

import (
	"regexp"
	"time"

	"github.com/replicante-io/playbooks/internal/keys"
)

const (
	maxRevision  = 1 << 31
	maxClusterID = 253
	maxPatterns  = 100 // maximum number of cluster patterns per freeze
	maxWindows   = 20
)

var (
	clusterID      = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	clusterPattern = regexp.MustCompile(`^[A-Za-z0-9._*?-]+$`)
)

var (
	dnsValue      = keys.Text{Most: maxName, Pattern: dnsLabel, Called: "DNS label"}
	startedValue  = keys.OneOf{dnsValue, keys.Text{Most: maxName, Pattern: builtinName, Called: "name of a built-in playbook"}}
	selectorValue = keys.Map{Of: lineValue, Names: labelsValue.Names, Least: 1}
	windowsValue  = keys.List{Of: windowKeys, Items: "windows", Most: maxWindows}
)

// nameAndLabels returns the table of metadata keys for a schedule or freeze.
func nameAndLabels(example string) *keys.Mapping {
	return &keys.Mapping{Keys: []keys.Key{
		{Name: "name", Type: dnsValue, Required: "write name: " + example,
			About:   "The name: lower-case letters, digits and `-`.",
			Example: "metadata: {name: " + example + "}"},
		{Name: "labels", Type: labelsValue,
			About:   "Labels of your choice. `apply --prune --label` selects documents by them.",
			Example: "metadata: {name: " + example + ", labels: {team: data}}"},
	}}
}

var scheduleKeys = document(kindSchedule, "Starts runs of a playbook at set times.", "it says which playbook is started, where and when",
	`{playbook: backup, cluster: orders, cron: "0 2 * * *"}`, scheduleMetadataKeys, scheduleSpecKeys)

var scheduleMetadataKeys = nameAndLabels("my-schedule")

var scheduleSpecKeys = &keys.Mapping{
	Either: []string{"cron", "at"},
	AnyOf:  []string{"cluster", "selector"},
	Keys: []keys.Key{
		{Name: "playbook", Type: startedValue, Required: "it is the name of the playbook to start",
			About:   "The playbook to start. It must already exist, or be applied together with the schedule. Otherwise `apply` fails with `unknown_playbook`.",
			Example: "playbook: backup"},
		{Name: "revision", Type: keys.Int{Least: 1, Most: maxRevision}, Unset: "the latest revision when the run is due",
			About: "The revision to start. It must exist.\n\n" +
				"Without this key, a new revision of the playbook can break the schedule, for example by adding a required param. " +
				"`apply` and `validate` warn about this (`broken_schedules`). A broken schedule starts no runs until you correct the schedule, or set its " +
				"`revision` to the previous revision.",
			Example: "revision: 3"},
		{Name: "cluster", Type: keys.Text{Most: maxClusterID}, Unset: "all clusters that match `selector`",
			About: "The cluster in which the playbook runs. A schedule needs `cluster` or `selector`.\n\n" +
				"A pattern such as `\"redis-*\"` starts the playbook in each matching cluster. If the schedule starts a campaign, the pattern " +
				"limits the campaign's clusters, and `\"*\"` allows all clusters.",
			Example: "cluster: orders"},
		{Name: "selector", Type: selectorValue,
			About: "Starts the playbook in each cluster that has all these labels. If the schedule starts a campaign, the labels limit the " +
				"campaign's clusters.\n\n" +
				"Each time the schedule is due, its runs are grouped into one campaign. Each run starts as soon as its cluster is free. " +
				"A cluster that is not free within `start_within` is skipped, unless `if_running` is `queue`.",
			Example: "selector: {engine: redis}"},
		{Name: "params", Type: keys.Map{Of: keys.Any{}},
			About:   "Values for the playbook's params. `apply` checks them against the playbook.",
			Example: "params: {keep: 7}"},
		{Name: "where", Type: keys.Text{Most: maxDescription, Called: "expression"}, Unset: "all nodes",
			About:   "Limits the runs to the nodes for which the expression is true. `apply` checks it against the playbook.",
			Example: `where: 'node.attributes.zone == "a"'`,
			See:     "[A run on part of a cluster](starts.md#a-run-on-part-of-a-cluster)"},
		{Name: "reason", Type: textValue,
			About:   "A free-form note, recorded as the reason of each run.",
			Example: "reason: last night's data"},
		{Name: "time_zone", Type: lineValue, Default: "UTC",
			About: "The IANA time zone for `cron`. It also applies to `at`, unless that time has a UTC offset. " +
				"The time zone database is built into `replicore`, so all replicore processes of the same version compute the same times.",
			Example: "time_zone: Europe/Rome",
			See:     "[Daylight saving time](schedule.md#daylight-saving-time)"},
		{Name: "cron", Type: lineValue,
			About:   "When runs start: minute, hour, day of the month, month, day of the week. A schedule needs either `cron` or `at`.",
			Example: `cron: "0 2 * * *"`,
			See:     "[Cron expressions](schedule.md#cron-expressions)"},
		{Name: "at", Type: lineValue,
			About:   "Starts one run at this time, such as `2026-12-29T03:00:00+01:00` or `2026-12-29 03:00`. Quotes are optional.",
			Example: "at: 2026-12-29 03:00\ntime_zone: Europe/Rome",
			See:     "[A single run at a later time](schedule.md#a-single-run-at-a-later-time)"},
		{Name: "start_within", Type: keys.Duration{Least: time.Second, Most: maxDuration}, Default: time.Hour,
			About:   "How long after its scheduled time a run may still start. A run that cannot start by then is skipped.",
			Example: "start_within: 3h",
			See:     "[Late starts](schedule.md#late-starts)"},
		{Name: "if_running", Type: keys.Choice{"skip", "queue"}, Default: "skip",
			About: "What happens if the schedule's previous run has not ended.\n\n" +
				"- `skip`: no run starts.\n" +
				"- `queue`: a run is created at once, and waits for its turn without a time limit.",
			Example: "if_running: queue"},
		{Name: "suspended", Type: keys.Bool{}, Unset: "unchanged; `false` for a new schedule",
			About:   "A suspended schedule starts no runs. Applying the schedule again without this key neither suspends nor resumes it.",
			Example: "suspended: true"},
	},
}

var freezeKeys = document(kindFreeze, "A period in which no run starts and no batch opens in some clusters.", "it says which clusters are frozen, and when",
	"clusters: [orders]", freezeMetadataKeys, freezeSpecKeys)

var freezeMetadataKeys = nameAndLabels("my-freeze")

var freezeSpecKeys = &keys.Mapping{
	AnyOf: []string{"clusters", "selector"},
	Keys: []keys.Key{
		{Name: "clusters", Type: keys.List{Of: keys.Text{Most: maxClusterID, Pattern: clusterPattern}, Items: "clusters", Most: maxPatterns},
			Unset:   "all clusters that match `selector`",
			About:   "The frozen clusters, by id or by pattern. `*` matches any characters, and `?` matches one. A freeze needs `clusters` or `selector`.",
			Example: `clusters: [orders, "stock-?"]`},
		{Name: "selector", Type: selectorValue,
			About:   "Freezes only the clusters that have all these labels. A change of labels takes effect at once.",
			Example: "selector: {env: production}"},
		{Name: "from", Type: keys.Time{}, Unset: "at once",
			About:   "When the freeze begins.",
			Example: "from: 2026-11-27T00:00:00Z"},
		{Name: "to", Type: keys.Time{}, Unset: "when the freeze is deleted",
			About:   "When the freeze ends. It must be later than `from`.",
			Example: "to: 2026-11-30T00:00:00+01:00"},
		{Name: "windows", Type: windowsValue,
			About:   "Makes a recurring freeze: it is in force while one of the windows is open. Not allowed with `from` or `to`.",
			Example: `windows: [{cron: "0 8 * * 1-5", for: 10h, time_zone: Europe/Rome}]   # office hours`},
		{Name: "reason", Type: textValue,
			About:   "Why the clusters are frozen. Anyone whose run is refused sees this text.",
			Example: "reason: peak sales"},
	},
}

var windowKeys = &keys.Mapping{
	Keys: []keys.Key{
		{Name: "time_zone", Type: lineValue, Default: "UTC",
			About:   "The IANA time zone of `cron`.",
			Example: `windows: [{cron: "0 22 * * *", for: 6h, time_zone: Europe/Rome}]`,
			See:     "[Daylight saving time](schedule.md#daylight-saving-time)"},
		{Name: "cron", Type: lineValue, Required: `it says when the window opens, such as cron: "0 22 * * *"`,
			About:   "When the window opens: minute, hour, day of the month, month, day of the week.",
			Example: `windows: [{cron: "0 22 * * *", for: 6h}]`,
			See:     "[Cron expressions](schedule.md#cron-expressions)"},
		{Name: "for", Type: keys.Duration{Least: time.Minute, Most: maxDuration}, Required: "it says how long the window is open, such as for: 6h",
			About:   "How long the window stays open.",
			Example: `windows: [{cron: "0 0 * * SAT", for: 48h}]`},
	},
}
