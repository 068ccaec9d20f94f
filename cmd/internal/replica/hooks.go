package replica

import (
	"fmt"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/record"
)

// openHooks creates the notification hooks, and reads their URL, secret and CA files.
func (r *Replica) openHooks() (*notify.Hooks, error) {
	config := notify.Config{URL: r.url, Result: r.metrics.notified, Log: r.config.Log}
	for i := range r.config.Notify {
		h := &r.config.Notify[i]
		hook := notify.Hook{Name: h.Name, Format: notify.Format(h.Format), URLFile: h.URLFile, SecretFile: h.SecretFile, CAFile: h.CAFile,
			MinRank: record.Rank(h.MinRank), Clusters: h.Clusters, Children: h.Children, Addresses: h.Networks(), Matchers: h.Matchers}
		for _, event := range h.Events {
			hook.On = append(hook.On, record.EventType(event))
		}
		config.Hooks = append(config.Hooks, hook)
	}
	hooks, err := notify.New(config)
	if err != nil {
		return nil, fmt.Errorf("set up the notification hooks: %w", err)
	}
	return hooks, nil
}

func (r *Replica) hookStates() []record.HookState {
	_, leads := r.controller()
	return r.hooks.States(leads)
}
