package replica

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/config"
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
			return atomicfile.Stream(path, 0o600, func(to io.Writer) (err error) {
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
