package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// ErrOtherInstallation means that etcd is not bound to this replica's store. Terms from different stores cannot be compared, so
// the replica must not lead.
var ErrOtherInstallation = errors.New("etcd and the primary store do not belong together")

// etcdTimeout bounds one call of etcd.
const etcdTimeout = 5 * time.Second

func installationKey(prefix string) string { return prefix + "/installation" }

// boundInstallation returns the id of the store that etcd is bound to, or "".
func boundInstallation(ctx context.Context, client *clientv3.Client, prefix string) (string, error) {
	var answer *clientv3.GetResponse
	if err := etcd.Ask(ctx, client, etcdTimeout, func(ctx context.Context) (err error) {
		answer, err = client.Get(ctx, installationKey(prefix))
		return err
	}); err != nil {
		return "", fmt.Errorf("read %s in etcd: %w", installationKey(prefix), err)
	}
	if len(answer.Kvs) == 0 {
		return "", nil
	}
	return string(answer.Kvs[0].Value), nil
}

// bindInstallation verifies that etcd and the primary store belong together: etcd must contain the store's ID, term.Installation.
// If etcd contains no ID yet, the function writes the ID, provided that the store has never had a leader or the argument "bind"
// is true.
func bindInstallation(ctx context.Context, client *clientv3.Client, prefix string, term record.Term, bind bool) error {
	bound, err := boundInstallation(ctx, client, prefix)
	if err != nil {
		return err
	}
	if bound == "" {
		if term.Term > 0 && !bind {
			return fmt.Errorf("%w: etcd knows of no store under %s, but the store has been led before (term %d). "+
				"If this etcd is new or was restored, and is the right one for the store, run: replicore store adopt-etcd",
				ErrOtherInstallation, prefix, term.Term)
		}
		key := installationKey(prefix)
		ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
		defer cancel()
		_, err := client.Txn(ctx).
			If(clientv3.Compare(clientv3.CreateRevision(key), "=", 0)).
			Then(clientv3.OpPut(key, term.Installation)).
			Commit()
		if err != nil {
			return fmt.Errorf("put %s in etcd: %w", key, err)
		}
		// Read the key again, because another replica may have written it first.
		if bound, err = boundInstallation(ctx, client, prefix); err != nil {
			return err
		}
	}
	if bound != term.Installation {
		return otherInstallation(prefix, bound, term.Installation)
	}
	return nil
}

func otherInstallation(prefix, bound, id string) error {
	return fmt.Errorf("%w: under %s etcd belongs to the store %s, but this store is %s. Check etcd.prefix, etcd.endpoints and "+
		"store.url; if the store was replaced on purpose, stop all replicore processes and run: replicore store adopt-etcd",
		ErrOtherInstallation, prefix, bound, cmp.Or(id, "new and has no id yet"))
}

// checkInstallation fails if etcd cannot be read, or is bound to another store. It logs a wrong binding once. It ignores problems of the store
// itself.
func (r *Replica) checkInstallation(ctx context.Context) error {
	bound, err := boundInstallation(ctx, r.etcd, r.config.Etcd.Prefix)
	if err != nil || bound == "" {
		return err
	}
	if known := r.installation.Load(); known != nil && *known == bound {
		r.elsewhere.Store(false)
		return nil
	}
	term, err := r.store.Term(ctx)
	if err != nil && !errors.Is(err, store.ErrNotFound) { // skip the check if the store is unreadable; a new store just has no ID
		return nil
	}
	r.installation.Store(&term.Installation)
	if term.Installation == bound {
		r.elsewhere.Store(false)
		return nil
	}
	err = otherInstallation(r.config.Etcd.Prefix, bound, term.Installation)
	if !r.elsewhere.Swap(true) {
		r.log.Error("this replicore process does not belong to its installation: it cannot lead, and it serves reads from a different store", "error", err)
	}
	return err
}

// AdoptEtcd binds etcd to the store that the term record came from. It returns the ID of the previously bound store, if there was one.
func AdoptEtcd(ctx context.Context, client *clientv3.Client, prefix string, term record.Term) (before string, err error) {
	before, err = boundInstallation(ctx, client, prefix)
	if err != nil || before == term.Installation {
		return before, err
	}
	ctx, cancel := context.WithTimeout(ctx, etcdTimeout)
	defer cancel()
	if _, err := client.Put(ctx, installationKey(prefix), term.Installation); err != nil {
		return before, fmt.Errorf("put %s in etcd: %w", installationKey(prefix), err)
	}
	return before, nil
}
