package render

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/yamltree"
	"github.com/replicante-io/playbooks/record"
)

// Field returns data[key] as text, or "" if the value is missing or nil.
func Field(data record.Document, key string) string {
	value, ok := data[key]
	if !ok || value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

// Noun returns "cluster" for the run of a campaign, and "node" for any other run.
func Noun(run *record.Run) string {
	if run.Campaign != nil {
		return "cluster"
	}
	return "node"
}

// Labels returns labels as "a=1,b=2", sorted.
func Labels(labels map[string]string) string {
	var all []string
	for key, value := range labels {
		all = append(all, key+"="+value)
	}
	slices.Sort(all)
	return strings.Join(all, ",")
}

// selectedText returns the clusters of a schedule or a freeze, with its selector if it has one.
func selectedText(clusters string, selector record.Selector) string {
	return clusters + optional(" with ", Labels(selector))
}

// Clock formats a time in the local time zone.
func Clock(at time.Time) string {
	layout := "2006-01-02 15:04 MST"
	if at.Second() != 0 {
		layout = "2006-01-02 15:04:05 MST"
	}
	return at.Local().Format(layout)
}

// Ahead formats a future time, together with the time remaining until then.
func Ahead(at, now time.Time) string {
	away, unit := at.Sub(now), time.Second
	for _, larger := range []time.Duration{time.Minute, time.Hour, 24 * time.Hour} {
		if away.Round(unit) >= 2*larger {
			unit = larger
		}
	}
	n := int64(away.Round(unit) / unit)
	name := map[time.Duration]string{time.Second: "second", time.Minute: "minute", time.Hour: "hour", 24 * time.Hour: "day"}[unit]
	if n != 1 {
		name += "s"
	}
	return fmt.Sprintf("%s, in %d %s", Clock(at), n, name)
}

// tookText formats a duration in whole seconds, or in milliseconds if it is less than a second.
func tookText(ms int64) string {
	took := time.Duration(ms) * time.Millisecond
	if took >= time.Second {
		took = took.Round(time.Second)
	}
	return yamltree.FormatDuration(took)
}

func failureText(err *record.Error) string {
	if err == nil {
		return "-"
	}
	return layout.OneLine(errorLine(err))
}

func errorLine(e *record.Error) string { return e.Explained().Summary() }

// Items returns the objects in the list data[key].
func Items(data record.Document, key string) (objects []record.Document) {
	list, _ := data[key].([]any)
	for _, item := range list {
		if object, ok := item.(map[string]any); ok {
			objects = append(objects, object)
		}
	}
	return objects
}

// Names returns each value as text.
func Names[T any](values []T) []string {
	names := make([]string, len(values))
	for i, value := range values {
		names[i] = fmt.Sprint(value)
	}
	return names
}

// optional returns prefix+value, or "" if value is empty.
func optional(prefix, value string) string {
	if value == "" {
		return ""
	}
	return prefix + value
}

// OfCluster returns " of cluster NAME", or "" if there is no cluster.
func OfCluster(cluster string) string { return optional(" of cluster ", cluster) }
