package opensearch

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// While a node is stopped, the cluster should not rebuild its replicas elsewhere. So the driver limits allocation to primaries. The same
// request stores a lease in the cluster's settings, with which any agent can undo the change.

const (
	enableKey = "cluster.routing.allocation.enable"
	leaseKey  = "cluster.metadata.replicante-allocation"
	limited   = "primaries"

	// noteOwner is the node's ID before its stop. A node that starts empty has a new ID.
	noteOwner = "allocation_owner"
)

// layer holds either the persistent or the transient settings.
type layer struct {
	Enable *string `json:"cluster.routing.allocation.enable,omitempty"`
	Lease  string  `json:"cluster.metadata.replicante-allocation,omitempty"`
	// Archived names the settings that the server has archived because it no longer knows them.
	Archived []string `json:"-"`
}

func (l *layer) UnmarshalJSON(text []byte) error {
	type fields layer
	var all map[string]json.RawMessage
	err := cmp.Or(json.Unmarshal(text, (*fields)(l)), json.Unmarshal(text, &all))
	l.Archived = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return !strings.HasPrefix(name, "archived.") })
	return err
}

// settings has the layers "persistent" and "transient".
type settings map[string]layer

// inEffect returns the allocation setting, and the layer that decides it. A transient setting hides the persistent one.
func (s settings) inEffect() (value, layerName string) {
	layerName = "persistent"
	if s["transient"].Enable != nil {
		layerName = "transient"
	}
	return strings.ToLower(*cmp.Or(s[layerName].Enable, new("all"))), layerName
}

// lease records who has limited allocation.
type lease struct {
	Owner   string    `json:"owner"` // a node's ID
	Name    string    `json:"name"`
	Process string    `json:"process"` // the owner's ephemeral ID before its stop
	Layer   string    `json:"layer"`
	Former  *string   `json:"former"` // nil if the layer had no value
	Until   time.Time `json:"until"`
}

// lease returns nil if there is no valid lease. The driver then assumes that an operator has limited allocation.
func (s settings) lease() (l *lease) {
	if json.Unmarshal([]byte(s["persistent"].Lease), &l) != nil || l == nil || l.Layer != "persistent" && l.Layer != "transient" {
		return nil
	}
	return l
}

// isOver reports whether the lease has expired, or its owner has restarted and rejoined. An owner that has started empty has a new ID,
// so only its name shows that it is back.
func (l *lease) isOver(s *state, now time.Time) bool {
	if owner, present := s.Nodes[l.Owner]; present {
		return now.After(l.Until) || owner.Process != l.Process
	}
	for id := range s.Nodes {
		if s.name(id) == l.Name {
			return true
		}
	}
	return now.After(l.Until)
}

// update is the body of a request that changes settings, by layer. A nil value removes a setting.
type update map[string]map[string]*string

// acquireLease returns the update that limits allocation under a new lease.
func (s settings) acquireLease(l lease) update {
	_, l.Layer = s.inEffect()
	l.Former = s[l.Layer].Enable
	encoded, _ := json.Marshal(l) // these field types always encode
	u := update{"persistent": {leaseKey: new(string(encoded))}, "transient": {}}
	u[l.Layer][enableKey] = new(limited)
	return u
}

// releaseLease returns the update that ends a lease. It keeps a value that a person has set meanwhile.
func (s settings) releaseLease(l *lease) update {
	u := update{"persistent": {leaseKey: nil}, "transient": {}}
	if now := s[l.Layer].Enable; now != nil && *now == limited {
		u[l.Layer][enableKey] = l.Former
	}
	return u
}

// judgeAllocation reports an allocation limit that this node's driver has not set. A restarted node would not get its replicas back.
func judgeAllocation(s *state, self string, f *driver.Facts) {
	value, layerName := s.Settings.inEffect()
	f.Attributes["allocation"] = value
	switch l := s.Settings.lease(); {
	case !f.Knows(enableKey, value, "all", limited, "new_primaries", "none"):
	case l != nil && l.Owner != self:
		f.Mark(driver.Unsafe, reason.New(record.ReasonSettingInTheWay, "%s is out of service, and allocation is limited until it returns or until %s",
			reason.Unfit(l.Name), l.Until.Format(time.RFC3339)).On(leaseKey))
	case value != "all" && (l == nil || value != limited || l.Layer != layerName):
		why := reason.New(record.ReasonSettingInTheWay, "somebody has set the %s %s to %s", layerName, enableKey, value).On(enableKey)
		f.Mark(driver.Unsafe, why.Advise("set it to null when that work is done"))
		f.NeedsOperator(driver.Unsafe, why.Advise("When the work that needed this limit is done, send %s.", removal(layerName, enableKey)))
	}
}

// removal returns the request that removes a setting.
func removal(layerName, key string) string {
	return fmt.Sprintf("PUT _cluster/settings {%q: {%q: null}}", layerName, key)
}

// archived names the first archived setting, and the request that removes all of them. Both are empty if there are none.
func (s settings) archived() (cause, request string) {
	for _, layerName := range []string{"persistent", "transient"} {
		if names := s[layerName].Archived; len(names) > 0 {
			return names[0] + " blocks all changes of settings", removal(layerName, "archived.*")
		}
	}
	return "", ""
}

// judgeArchived reports that Prepare would fail. The server refuses every change of the settings while one is archived.
func judgeArchived(a *answers, f *driver.Facts) {
	if cause, request := a.State.Settings.archived(); cause != "" && a.Own.storesShards() {
		why := reason.New(record.ReasonSettingInTheWay, "%s", cause).On("archived")
		f.Mark(driver.Unsafe, why.Advise("remove it with %s", request))
		f.NeedsOperator(driver.Unsafe, reason.Errorf("the setting %w", why).Advise("The server no longer uses it. To remove all such settings, send %s.", request))
	}
}

// readSettings reads this node's copy of the settings, or else asks the manager.
func (o *opensearch) readSettings(ctx context.Context, local bool) (s settings, err error) {
	get := o.get
	if local {
		get = o.getLocal
	}
	err = get(ctx, "/_cluster/settings?flat_settings", &s)
	return s, err
}

// change does not need all nodes to acknowledge the update, because only the manager allocates shards. If the request times out, the
// update may still be applied. A lease that arrives late then ends at its deadline.
func (o *opensearch) change(ctx context.Context, now settings, u update) error {
	err := o.call(ctx, http.MethodPut, "/_cluster/settings?timeout=2s", u, new(struct{}))
	if refused, is := errors.AsType[*refusal](err); is && refused.code == http.StatusBadRequest {
		if cause, request := now.archived(); cause != "" {
			return reason.Errorf("%w; %s", err, cause).Advise("remove it with %s", request)
		}
	}
	return err
}

// Prepare limits allocation. It keeps a limit that an operator has set, because the run stops the node despite that limit only with an
// override.
func (o *opensearch) Prepare(ctx context.Context, notes driver.Notes) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	id, own, err := o.readOwn(ctx)
	if refused, is := errors.AsType[*refusal](err); is && refused.uninitialized {
		return nil
	}
	s := o.cached.Load()
	if err != nil || s == nil || s.Manager == "" || !own.storesShards() {
		return err
	}
	now, err := o.readSettings(ctx, false)
	if l := now.lease(); l != nil && l.Owner != id {
		return reason.Errorf("%s is out of service, so this node was not stopped", reason.Unfit(l.Name))
	}
	if err := cmp.Or(err, notes.Set(noteOwner, id)); err != nil {
		return err
	}
	if value, _ := now.inEffect(); value != "all" {
		return nil
	}
	failpoint.Point(failpoint.HandingOver)
	defer failpoint.Point(failpoint.HandingOver)
	until := time.Now().Add(o.allocationTimeout).UTC().Truncate(time.Second)
	left := fmt.Sprintf("%s is limited to %s until the node is back, or until %s", enableKey, limited, until.Format(time.RFC3339))
	if err := notes.Set(driver.NoteLeft, left); err != nil {
		return err
	}
	if err := o.change(ctx, now, now.acquireLease(lease{Owner: id, Name: s.name(id), Process: s.Nodes[id].Process, Until: until})); err != nil {
		return fmt.Errorf("limit allocation before the stop: %w", err)
	}
	return nil
}

// Finish restores allocation. Afterwards, status checks show whether the node has its copies back.
func (o *opensearch) Finish(ctx context.Context, notes driver.Notes) error {
	if notes.Get(noteOwner) == "" {
		return nil
	}
	if s := o.cached.Load(); s == nil || s.Manager == "" {
		return driver.Harmless(errors.New("allocation is restored once the node has joined its cluster")) // it may need a restart to join
	}
	return o.endLease(ctx, func(l *lease) bool { return l.Owner == notes.Get(noteOwner) })
}

// CleanUp implements driver.Cleaner. It ends a lease whose own agent may be gone.
func (o *opensearch) CleanUp(ctx context.Context) error {
	s := o.cached.Load()
	if s == nil || s.Manager == "" {
		return nil
	}
	seen := s.Settings.lease()
	if seen == nil || !seen.isOver(s, time.Now()) {
		return nil
	}
	return o.endLease(ctx, func(l *lease) bool { return l.Process == seen.Process && l.Until.Equal(seen.Until) })
}

// endLease asks the manager first, because the API has no conditional update of settings.
func (o *opensearch) endLease(ctx context.Context, meant func(*lease) bool) error {
	now, err := o.readSettings(ctx, false)
	if l := now.lease(); err == nil && l != nil && meant(l) {
		err = o.change(ctx, now, now.releaseLease(l))
	}
	if err != nil {
		return fmt.Errorf("restore %s: %w", enableKey, err)
	}
	return nil
}
