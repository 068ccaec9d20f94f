// Package health makes the facts of a node from the readings and expressions in its agent's file.
//
// A reading that fails is absent, and what depends on it never makes a node HEALTHY or safe to stop. Beside a driver or a probe, readings only
// make the answer more careful. Expressions see what was read as it is; secrets are hidden in what they return.
package health

import (
	"context"
	"encoding/base64"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/replicante-io/playbooks/agent"
	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/expr"
)

// Config says what is read.
type Config struct {
	File config.Health
	// Secrets read all values that facts must not show. They include the agent's secrets and File.Passwords, by their names there.
	Secrets map[string]func() (string, error)
	Reaper  *agent.Reaper
}

// Health is the readings of one node.
type Health struct {
	file     config.Health
	secrets  map[string]func() (string, error)
	reaper   *agent.Reaper
	readings []*reading // by name
}

// New reads nothing yet.
func New(c Config) *Health {
	h := &Health{file: c.File, secrets: maps.Clone(c.Secrets), reaper: c.Reaper}
	for _, name := range slices.Sorted(maps.Keys(c.File.Readings)) {
		uses := func(field string) bool {
			return slices.ContainsFunc(c.File.Facts, func(f config.Fact) bool { return expr.MayRead(f.Expr, name, field) })
		}
		r := &reading{Reading: c.File.Readings[name], name: name, json: uses("json"), fields: uses("fields")}
		h.readings = append(h.readings, r)
		if r.Password != nil {
			h.secrets[name+"/basic"] = func() (string, error) { // a server may repeat the header
				password, err := c.Secrets[name+"/password"]()
				return base64.StdEncoding.EncodeToString([]byte(r.User + ":" + password)), err
			}
		}
	}
	return h
}

// look takes all readings at the same time, and evaluates the expressions.
func (h *Health) look(ctx context.Context) *look {
	l := &look{readings: h.readings, results: make([]result, len(h.readings)), vars: expr.Vars{}, secrets: agent.ReadSecrets(h.secrets)}
	var taking sync.WaitGroup
	for i, r := range h.readings {
		taking.Go(func() { l.results[i] = h.take(ctx, r, l.secrets) })
	}
	taking.Wait()
	for i, r := range h.readings {
		l.vars[r.name] = l.results[i].values
	}
	for _, f := range h.file.Facts {
		l.facts = append(l.facts, l.evaluate(f))
	}
	return l
}

// Probe returns the facts of a node that has nothing but readings. It never reports a timeout: a node that hangs counts as down, and is stopped
// without questions, but the reading that is slow may be of something else.
func (h *Health) Probe(ctx context.Context) (agent.Info, error) { return h.look(ctx).info() }

// needed are the facts by which runs protect a cluster. A node without one of them would lose that protection if it were HEALTHY.
var needed = []string{"role", "shards", "min_healthy_copies", "start_id"}

// info returns what the readings say by themselves. Without an expression for it, the status is HEALTHY.
func (l *look) info() (agent.Info, error) {
	values, attributes := map[string]any{"status": wire.StatusHealthy}, map[string]any{}
	var reason, objection string
	var warnings []string
	for _, f := range l.facts {
		name, isAttribute := strings.CutPrefix(f.Key, "attributes.")
		switch {
		case f.unknown == "" && isAttribute:
			attributes[name] = f.value
		case f.unknown == "":
			values[f.Key] = f.value
			if f.Key == "status" && f.value != wire.StatusHealthy {
				reason = l.explain(f)
			}
		case f.Key == "status", slices.Contains(needed, f.Key) && values["status"] == wire.StatusHealthy:
			values["status"], reason = wire.StatusUnknown, f.unknown
		case f.mistake && f.Key != "unsafe_to_stop":
			warnings = append(warnings, f.unknown)
		}
		if objection == "" && (f.Key == "unsafe_to_stop" || f.Key == "role") { // without a role, it may be the primary
			objection = f.unknown
		}
	}
	values["attributes"] = attributes
	info, err := agent.InfoOf(values, l.secrets)
	info.Reason, info.Warnings = reason, append(info.Warnings, warnings...)
	info.UnsafeToStop = agent.JoinReasons(strings.TrimSpace(info.UnsafeToStop), objection)
	if info.Status == wire.StatusUnavailable {
		info.UnsafeToStop = ""
	}
	return info, err
}

// Beside returns a probe that adds the readings to the facts of another.
func (h *Health) Beside(probe func(context.Context) (agent.Info, error)) func(context.Context) (agent.Info, error) {
	return func(ctx context.Context) (agent.Info, error) {
		own := h.look(ctx) // first, so that a slow reading does not age the other facts
		info, err := probe(ctx)
		return own.addTo(info), err
	}
}

// addTo makes facts more careful. The only status that it gives is UNHEALTHY, because runs ignore the objections of a node that does not serve.
// With it comes an objection, because limits do not count the stop of a node that is out already.
func (l *look) addTo(info agent.Info) agent.Info {
	own, err := l.info()
	if err != nil {
		own = agent.Info{Reason: err.Error(), UnsafeToStop: err.Error()}
	}
	if own.Status != wire.StatusHealthy && info.Status != wire.StatusUnavailable {
		info.Reason = agent.JoinReasons(info.Reason, own.Reason)
		if info.Status == wire.StatusHealthy {
			info.Status = wire.StatusUnhealthy
		}
		if own.UnsafeToStop == "" {
			own.UnsafeToStop = own.Reason
		}
	}
	if info.Status != wire.StatusUnavailable {
		info.UnsafeToStop = agent.JoinReasons(strings.TrimSpace(info.UnsafeToStop), own.UnsafeToStop)
	}
	if len(own.Attributes) > 0 {
		maps.Copy(own.Attributes, info.Attributes)
		info.Attributes = own.Attributes
	}
	info.Warnings = slices.Concat(info.Warnings, own.Warnings)
	return info
}
