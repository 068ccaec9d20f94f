package replica

import (
	"context"
	"errors"
	"io/fs"
	"os"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// witness returns the Witness, which records the leader's latest commit outside the store, so that a restore of the store can be
// detected. The Witness is normally an etcd key, or a file if the replica's etcd starts empty.
func (r *Replica) witness() controller.Witness {
	switch alone := r.config.Alone; {
	case alone == nil:
		return etcdWitness{r.etcd, r.config.Etcd.Prefix + "/last-commit"}
	case alone.LastCommitFile != "":
		return fileWitness(alone.LastCommitFile)
	}
	return nil
}

type etcdWitness struct {
	client *clientv3.Client
	key    string
}

func (w etcdWitness) Read(ctx context.Context) (note []byte, err error) {
	err = etcd.Ask(ctx, w.client, etcdTimeout, func(ctx context.Context) error {
		answer, err := w.client.Get(ctx, w.key)
		if err == nil && len(answer.Kvs) > 0 {
			note = answer.Kvs[0].Value
		}
		return err
	})
	return note, err
}

func (w etcdWitness) Write(ctx context.Context, note []byte) error {
	_, err := w.client.Put(ctx, w.key, string(note))
	return err
}

type fileWitness string

func (w fileWitness) Read(context.Context) ([]byte, error) {
	note, err := os.ReadFile(string(w))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return note, err
}

func (w fileWitness) Write(_ context.Context, note []byte) error {
	return atomicfile.Write(string(w), note, 0o600)
}

// WitnessedSource is the source of a copy together with its witness, which will not see the commits in the new store.
type WitnessedSource struct {
	*sqlite.Source
	Path string
}

// MarkMoved tells the witness first. After a crash in between, open runs pause without need, which does no harm.
func (s WitnessedSource) MarkMoved(copyID, target string) error {
	note := controller.MovedNote(s.Term().Installation)
	if err := atomicfile.WritePrepared(s.Path+sqlite.LastCommitSuffix, note, 0o600, func(draft string) error { return ca.GiveOwner(draft, s.Path) }); err != nil {
		return err
	}
	return s.Source.MarkMoved(copyID, target)
}
