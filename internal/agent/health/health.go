// Package health computes the facts of a node from the readings and expressions in the agent's config file. A reading is the result
// of fetching a URL, reading a file or running a command.
//
// A failed reading is absent, and an expression that depends on it never makes a node HEALTHY or safe to stop. If the node also has a
// driver or a probe, readings can only make its status worse. Expressions see unmasked data, and secrets are masked in their results.
package health

import (
	"cmp"
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/expr"
)

// Config configures a Health.
type Config struct {
	File config.Health
	// Secrets maps names to functions that read the values to mask. It must include the agent's secrets and File.Passwords, under
	// their configured names.
	Secrets map[string]func() (string, error)
	Reaper  *agent.Reaper
}

// Health takes the readings of one node and evaluates its expressions.
type Health struct {
	file     config.Health
	secrets  map[string]func() (string, error)
	reaper   *agent.Reaper
	readings []*reading // sorted by name
}

// New returns a Health. It does not take any readings yet.
func New(c Config) *Health {
	h := &Health{file: c.File, secrets: maps.Clone(c.Secrets), reaper: c.Reaper}
	for _, name := range slices.Sorted(maps.Keys(c.File.Readings)) {
		uses := func(field string) bool {
			return slices.ContainsFunc(c.File.Facts, func(f config.Fact) bool { return expr.MayRead(f.Expr, name, field) })
		}
		r := &reading{Reading: c.File.Readings[name], name: name, json: uses("json"), fields: uses("fields")}
		h.readings = append(h.readings, r)
		if r.Password != nil {
			h.secrets[name+"/basic"] = func() (string, error) { // mask the Authorization header too, in case a server echoes it
				password, err := c.Secrets[name+"/password"]()
				return base64.StdEncoding.EncodeToString([]byte(r.User + ":" + password)), err
			}
		}
	}
	return h
}

// checkStatus takes all readings concurrently, and evaluates the expressions.
func (h *Health) checkStatus(ctx context.Context) *statusCheck {
	sc := &statusCheck{readings: h.readings, results: make([]result, len(h.readings)), vars: expr.Vars{}, secrets: agent.ReadSecrets(h.secrets)}
	var taking sync.WaitGroup
	for i, r := range h.readings {
		taking.Go(func() { sc.results[i] = h.take(ctx, r, sc.secrets) })
	}
	taking.Wait()
	for i, r := range h.readings {
		sc.vars[r.name] = sc.results[i].values
	}
	for _, f := range h.file.Facts {
		sc.facts = append(sc.facts, sc.evaluate(f))
	}
	return sc
}

// Probe returns the facts of a node that has readings but no driver or probe command. It never reports a timeout, because a slow
// reading does not prove that the datastore hangs. A hung node would count as down, and could be stopped without further checks.
func (h *Health) Probe(ctx context.Context) (agent.Info, error) { return h.checkStatus(ctx).info() }

// needed lists the facts that a run relies on to protect a cluster. If one of them is configured but unknown, the node must not be
// HEALTHY.
var needed = []string{"role", "shards", "min_healthy_copies", "start_id"}

// info converts the evaluated facts to an Info. If there is no status expression, the status defaults to HEALTHY.
func (sc *statusCheck) info() (agent.Info, error) {
	values, attributes := map[string]any{"status": wire.StatusHealthy}, map[string]any{}
	var reason, unsafeToStop string
	var warnings []string
	for _, f := range sc.facts {
		name, isAttribute := strings.CutPrefix(f.Key, "attributes.")
		switch {
		case f.unknown == "" && isAttribute:
			attributes[name] = f.value
		case f.unknown == "":
			values[f.Key] = f.value
			if f.Key == "status" && f.value != wire.StatusHealthy {
				reason = sc.explain(f)
			}
		case f.Key == "status", slices.Contains(needed, f.Key) && values["status"] == wire.StatusHealthy:
			values["status"], reason = wire.StatusUnknown, f.unknown
		case f.mistake && f.Key != "unsafe_to_stop":
			warnings = append(warnings, f.unknown)
		}
		if unsafeToStop == "" && (f.Key == "unsafe_to_stop" || f.Key == "role") { // a node with an unknown role may be the primary
			unsafeToStop = f.unknown
		}
	}
	values["attributes"] = attributes
	info, err := agent.InfoOf(values, sc.secrets)
	info.Reason, info.Warnings = reason, append(info.Warnings, warnings...)
	info.UnsafeToStop = agent.JoinReasons(strings.TrimSpace(info.UnsafeToStop), unsafeToStop)
	if info.Status == wire.StatusUnavailable {
		info.UnsafeToStop = ""
	}
	return info, err
}

// Beside wraps a driver's or a command's probe. The returned probe adds the readings to the result of the wrapped probe.
func (h *Health) Beside(probe func(context.Context) (agent.Info, error)) func(context.Context) (agent.Info, error) {
	return func(ctx context.Context) (agent.Info, error) {
		// Take the readings before the probe runs, so that a slow reading does not make the probe's facts stale.
		own := h.checkStatus(ctx)
		info, err := probe(ctx)
		return own.addTo(info), err
	}
}

// addTo merges the readings into another probe's facts. Bad readings make a HEALTHY node UNHEALTHY but never UNAVAILABLE, because a
// run ignores UnsafeToStop for a node that is not serving. Bad readings also set UnsafeToStop, because availability limits would
// otherwise allow stopping a node that is already unhealthy.
func (sc *statusCheck) addTo(info agent.Info) agent.Info {
	own, err := sc.info()
	if err != nil {
		own = agent.Info{Reason: err.Error(), UnsafeToStop: err.Error()}
	}
	if info.Status != wire.StatusUnavailable {
		if own.Status == wire.StatusHealthy {
			own.Reason = ""
		} else if info.Status == wire.StatusHealthy {
			info.Status = wire.StatusUnhealthy
		}
		readings := agent.Info{Status: info.Status, Reason: own.Reason, UnsafeToStop: cmp.Or(own.UnsafeToStop, own.Reason)}
		info.UnsafeToStop = strings.TrimSpace(info.UnsafeToStop)
		info.SetReasons(append(info.AllReasons(), readings.AllReasons()...))
	}
	if len(own.Attributes) > 0 {
		maps.Copy(own.Attributes, info.Attributes)
		info.Attributes = own.Attributes
	}
	info.Warnings = slices.Concat(info.Warnings, own.Warnings)
	return info
}
