package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// Restore replaces the store with a backup, and makes the next leader pause the open runs. It refuses while a replicore process runs. If
// keep is true, it keeps a copy of the former store.
func Restore(ctx context.Context, core *config.Core, path string, keep bool, out io.Writer) error {
	backup, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = backup.Close() }()
	restore := restoreMongoDB
	if core.Store.File() != "" {
		restore = restoreSQLite
	}
	result, err := restore(ctx, core, backup, keep)
	if err != nil {
		return fmt.Errorf("restore %s: %w", path, err)
	}
	reportRestore(out, core, path, &result)
	return nil
}

func restoreSQLite(ctx context.Context, core *config.Core, backup *os.File, keep bool) (store.Restored, error) {
	if mongo.IsBackup(io.NewSectionReader(backup, 0, 1<<62)) {
		return store.Restored{}, errors.New("it is a backup of a store in MongoDB, but this store is in SQLite\n  Restore it on a control plane with MongoDB")
	}
	file := core.Store.File()
	return sqlite.Restore(ctx, file, backup, keep, func(term record.Term) error {
		if core.EmbedsEtcd() {
			return writeMovedNote(file, filepath.Dir(file), term)
		}
		if err := checkNobodyLeads(ctx, core, term, false); err != nil { // the file's lock proves that no process runs on it
			return err
		}
		return announceRestore(ctx, core, term)
	})
}

func restoreMongoDB(ctx context.Context, core *config.Core, backup *os.File, keep bool) (result store.Restored, err error) {
	if sqlite.IsBackup(backup) {
		return result, errors.New("it is a backup of a store in SQLite, but this store is in MongoDB\n" +
			"  Restore it on a single control machine. You can then grow that machine to three: see docs/install/grow.md")
	}
	r := mongo.Restore{Backup: backup,
		Check: func(term record.Term, usable bool) error { return checkNobodyLeads(ctx, core, term, usable) },
		Begin: func(term record.Term) error { return announceRestore(ctx, core, term) }}
	if keep {
		if r.CopyTo, err = filepath.Abs(atomicfile.UnusedName(backup.Name() + ".replaced")); err != nil {
			return result, err
		}
	}
	err = withMongoDB(core, func(s *mongo.Store) (err error) {
		result, err = s.Restore(ctx, r)
		return err
	})
	if errors.Is(err, mongo.ErrNoCopy) {
		err = fmt.Errorf("%w\n  Nothing has changed. The copy stands beside the backup. To restore without a copy, add --no-copy", err)
	}
	return result, err
}

// checkNobodyLeads refuses a restore while a process could lead on the present store, which it can if that store is usable.
func checkNobodyLeads(ctx context.Context, core *config.Core, term record.Term, usable bool) error {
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
		bound, err := boundInstallation(ctx, client, core.Etcd.Prefix)
		if err == nil && len(running) > 0 && bound != "" && bound != term.Installation {
			return otherInstallation(core.Etcd.Prefix, bound, term.Installation)
		}
		return err
	})
}

// announceRestore binds etcd to the store of a backup, and leaves the note that tells the next leader of the restore.
func announceRestore(ctx context.Context, core *config.Core, term record.Term) error {
	return withEtcd(core, func(client *clientv3.Client) error {
		if _, err := AdoptEtcd(ctx, client, core.Etcd.Prefix, term); err != nil {
			return err
		}
		return etcdNote{client, lastCommitKey(core.Etcd.Prefix)}.Write(ctx, controller.MovedNote(term.Installation))
	})
}

func reportRestore(out io.Writer, core *config.Core, path string, r *store.Restored) {
	if r.TakenTS.IsZero() {
		fmt.Fprintf(out, "restored the store from %s\n", path)
	} else {
		fmt.Fprintf(out, "restored the store from %s, which was taken at %s\n", path, text.Time(r.TakenTS))
	}
	if r.Copy != "" {
		fmt.Fprintf(out, "the former store is in %s\n", r.Copy)
	}
	logins := describeLogins(&r.Logins)
	switch {
	case r.Unread != nil:
		fmt.Fprintf(out, "\nThe restore cannot tell what was revoked after the backup: %v.\n", r.Unread)
		fmt.Fprintf(out, "Revoke again what you had revoked. These logins are valid:\n%s  the certificates of all nodes that you had not disabled or replaced before the backup\n", logins)
	case logins != "":
		fmt.Fprintf(out, "\nThese logins of the backup stay revoked, as in the former store:\n%s", logins)
	}
	if slices.ContainsFunc(core.Notify, func(h config.Hook) bool { return notify.Format(h.Format) == notify.FormatPagerDuty }) {
		lost := "runs that began after the backup"
		if r.Unread != nil {
			lost += ", and for findings that have ended before the next leader starts"
		}
		fmt.Fprintf(out, "\nResolve by hand what PagerDuty has open for %s.\n", lost)
	}
}

// describeLogins returns an indented line for each login.
func describeLogins(l *store.Logins) string {
	var lines strings.Builder
	for _, t := range l.Tokens {
		fmt.Fprintf(&lines, "  token %s: %s, for %s, until %s\n", t.ID, t.Kind, cmp.Or(t.User, t.Name, t.Cluster), text.Time(t.ExpireTS))
	}
	for _, b := range l.Bindings {
		who := "user " + b.User
		if b.Group != "" {
			who = "group " + b.Group
		} else if b.Token != "" {
			who = "token " + b.Token
		}
		fmt.Fprintf(&lines, "  binding %s: role %s for %s, on the clusters %s and the playbooks %s\n", b.ID, b.Role, who, strings.Join(b.Clusters, ","), strings.Join(b.Playbooks, ","))
	}
	for _, n := range l.Nodes {
		fmt.Fprintf(&lines, "  certificates of node %s/%s\n", n.Cluster, n.Node)
	}
	return lines.String()
}
