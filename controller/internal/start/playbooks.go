package start

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/replicante-io/playbooks/controller/internal/runners"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Playbooks reads and parses the revisions of playbooks. It is safe for concurrent use.
type Playbooks struct {
	store         store.Store
	knownToOthers func(context.Context, record.Documents) error

	mu    sync.Mutex            // no other lock is taken while mu is held
	specs map[revision]prepared // the revisions that campaigns use
}

// NewPlaybooks returns a reader of the playbooks in s. The function knownToOthers rejects playbooks that another replica does not support.
func NewPlaybooks(s store.Store, knownToOthers func(context.Context, record.Documents) error) *Playbooks {
	return &Playbooks{store: s, knownToOthers: knownToOthers, specs: map[revision]prepared{}}
}

type revision struct {
	playbook string
	number   int64
}

// read returns a revision of a playbook from the store, or the latest revision if number is 0. It rejects a playbook that this
// replica or another replica does not support.
func (p *Playbooks) read(ctx context.Context, name string, number int64) (record.Playbook, *playbook.Spec, error) {
	applied, err := p.store.Playbook(ctx, name, number)
	if errors.Is(err, store.ErrNotFound) {
		data := record.Document{"playbook": name}
		if number != 0 {
			data["revision"] = number
		}
		return applied, nil, &record.RejectedError{Code: record.CodePlaybookNotFound, Data: data}
	}
	if err != nil {
		return applied, nil, fmt.Errorf("read playbook %s: %w", name, err)
	}
	spec, err := playbook.Load(applied.Spec)
	if rejected := runners.UnknownFeature(err, record.Document{"playbook": applied.Name, "revision": applied.Revision}); rejected != nil {
		return applied, nil, rejected
	}
	if err != nil {
		return applied, nil, fmt.Errorf("load playbook %s revision %d: %w", applied.Name, applied.Revision, err)
	}
	return applied, spec, p.knownToOthers(ctx, record.Documents{Playbooks: []record.Playbook{applied}})
}

// readSupported reads a playbook for a new run. If another replica is too old for a built-in playbook, it returns an earlier
// revision and a warning. Otherwise upgrading the first replica would block all holds and scheduled runs.
func (p *Playbooks) readSupported(ctx context.Context, name string, number int64) (record.Playbook, *playbook.Spec, []record.Error, error) {
	applied, spec, err := p.read(ctx, name, number)
	rejected, isRejected := errors.AsType[*record.RejectedError](err)
	if !isRejected || rejected.Code != record.CodeUnknownFeature || !record.IsBuiltin(name) {
		return applied, spec, nil, err
	}
	for used := applied.Revision - 1; used >= record.OldestBuiltinRevision; used-- {
		if earlier, spec, err := p.read(ctx, name, used); err == nil {
			data := record.Document{"playbook": name, "revision": applied.Revision, "used": used, "replicas": rejected.Data["replicas"]}
			return earlier, spec, []record.Error{{Code: record.CodeEarlierRevision, Data: data}}, nil
		}
	}
	return applied, nil, nil, err
}

// prepared is a revision that a campaign starts. The field changed is the result of record.RulesChanged.
type prepared struct {
	spec    *playbook.Spec
	changed []record.Error
}

// Spec returns a parsed revision that a campaign names, and caches it. It retries while the store is unavailable.
func (p *Playbooks) Spec(ctx context.Context, name string, number int64) (*playbook.Spec, error) {
	spec := p.loaded(name, number).spec
	if spec != nil {
		return spec, nil
	}
	var applied record.Playbook
	err := store.RetryUnavailable(ctx, func() (err error) {
		applied, err = p.store.Playbook(ctx, name, record.RevisionToStart(name, number))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("read playbook %s revision %d: %w", name, number, err)
	}
	if spec, err = playbook.Load(applied.Spec); err != nil {
		spec = &playbook.Spec{} // a start of this revision is refused later, with the parse error
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, number := range []int64{number, applied.Revision} { // they differ for a withdrawn revision
		p.specs[revision{name, number}] = prepared{spec, record.RulesChanged(name, number, applied.Spec)}
	}
	return spec, nil
}

// loaded returns a cached revision, or the zero value.
func (p *Playbooks) loaded(name string, number int64) prepared {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.specs[revision{name, number}]
}
