package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/store/sqlite"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func withMongoDB(core *config.Core, do func(*mongo.Store) error) error {
	log := hclog.NewNullLogger()
	credentials, err := core.Store.TLS.Credentials(log)
	if err != nil {
		return fmt.Errorf("store.tls: %w", err)
	}
	s, err := OpenStore(*core, store.Config{}, credentials, log)
	if err != nil {
		return err
	}
	defer func() { _ = s.Close() }()
	return do(s.(*mongo.Store))
}

// Backup writes a backup of the store. It replaces an earlier file only with a complete one. If survivor is true, it reads the remaining
// member of a MongoDB that has no primary.
func Backup(ctx context.Context, core *config.Core, path string, survivor bool, out io.Writer) (err error) {
	from := core.Store.String()
	switch {
	case !mayReplace(path):
		return fmt.Errorf("%s exists, and is not a backup\n  Name a new file, or an earlier backup", path)
	case core.Store.File() != "" && survivor:
		return errors.New("--survivor is for a store in MongoDB")
	case core.Store.File() != "":
		err = sqlite.Backup(ctx, core.Store.File(), path)
	default:
		err = withMongoDB(core, func(s *mongo.Store) error {
			return writeAtomically(path, func(to io.Writer) (err error) {
				if survivor {
					from, err = s.BackupSurvivor(ctx, to)
				} else if err = s.Backup(ctx, to); errors.Is(err, store.ErrUnavailable) {
					err = fmt.Errorf("%w\n  If two members of MongoDB are lost for good, add --survivor", err)
				}
				return err
			})
		})
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "wrote %s: a backup of %s\n", path, from)
	return nil
}

// mayReplace reports whether a path is unused, an empty file, or an earlier backup.
func mayReplace(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !info.Mode().IsRegular() {
		return err != nil
	}
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer func() { _ = file.Close() }()
	return info.Size() == 0 || sqlite.IsBackup(file) || mongo.IsBackup(file)
}

func writeAtomically(path string, write func(io.Writer) error) error {
	return atomicfile.Copy(path, strings.NewReader(""), 0o600, func(draft string) error {
		to, err := os.OpenFile(draft, os.O_WRONLY, 0)
		if err != nil {
			return err
		}
		return errors.Join(write(to), to.Close())
	})
}

// Restore replaces the store with a backup, and makes the next leader pause the open runs. It refuses while a replicore process runs.
func Restore(ctx context.Context, core *config.Core, path string, out io.Writer) error {
	backup, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }()
	if file := core.Store.File(); file != "" {
		former, err := sqlite.Restore(ctx, file, backup, func(term record.Term) error {
			if core.EmbedsEtcd() {
				return writeMovedNote(file, filepath.Dir(file), term)
			}
			return announceRestore(ctx, core, term, false) // the file's lock proves that no process runs
		})
		if err != nil {
			return fmt.Errorf("restore %s: %w", path, err)
		}
		fmt.Fprintf(out, "restored the store from %s\n", path)
		if former != "" {
			fmt.Fprintf(out, "the former store is %s\n", former)
		}
		return nil
	}
	return withMongoDB(core, func(s *mongo.Store) error {
		taken, err := s.Restore(ctx, backup, func(term record.Term, usable bool) error { return announceRestore(ctx, core, term, usable) })
		if err != nil {
			return fmt.Errorf("restore %s: %w", path, err)
		}
		fmt.Fprintf(out, "restored the store from %s, which was taken at %s\n", path, text.Time(taken))
		return nil
	})
}

// announceRestore binds etcd to the store of a backup, and leaves the note that tells the next leader of the restore. If the present
// store is usable, a process could lead on it, so none may run.
func announceRestore(ctx context.Context, core *config.Core, term record.Term, usable bool) error {
	return withEtcd(core, func(client *clientv3.Client) error {
		var running []election.Leader
		if err := etcd.Ask(ctx, client, etcdTimeout, func(ctx context.Context) (err error) {
			running, err = election.Candidates(ctx, client, core.Etcd.Prefix)
			return err
		}); err != nil {
			return fmt.Errorf("ask etcd which replicore processes run: %w\n  A restore needs etcd. Start it on at least two machines", err)
		}
		if len(running) > 0 && usable {
			return fmt.Errorf("replicore still runs on %s\n  Run systemctl stop replicore on all control machines", running[0].Name)
		}
		if bound, err := boundInstallation(ctx, client, core.Etcd.Prefix); err != nil {
			return err
		} else if len(running) > 0 && bound != "" && bound != term.Installation {
			return otherInstallation(core.Etcd.Prefix, bound, term.Installation)
		}
		if _, err := AdoptEtcd(ctx, client, core.Etcd.Prefix, term); err != nil {
			return err
		}
		return etcdNote{client, lastCommitKey(core.Etcd.Prefix)}.Write(ctx, controller.MovedNote(term.Installation))
	})
}

func withEtcd(core *config.Core, do func(*clientv3.Client) error) error {
	credentials, err := core.Etcd.TLS.Credentials(nil)
	if err != nil {
		return fmt.Errorf("etcd.tls: %w", err)
	}
	client, err := Connect(core.Etcd, credentials, nil)
	if err != nil {
		return err
	}
	defer func() { _ = client.Close() }()
	return do(client)
}

// BoundInstallation returns the ID of the store that the configured etcd is bound to, or "".
func BoundInstallation(ctx context.Context, core *config.Core) (id string, err error) {
	err = withEtcd(core, func(client *clientv3.Client) (err error) {
		id, err = boundInstallation(ctx, client, core.Etcd.Prefix)
		return err
	})
	return id, err
}
