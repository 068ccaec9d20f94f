package provision

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/sqlite"
)

// checkGrowing makes sure that the first machine gives up its store only if the new control plane can take over.
func (a *Application) checkGrowing(ctx context.Context) error {
	if !a.grows() {
		if a.uncopied() && a.storeAnswers() && a.Host == a.machines.GrowsFrom {
			return fmt.Errorf("the store of %s has to be copied, but %s does not name a store in SQLite", a.Host, a.Place.File())
		}
		return nil
	}
	first := fmt.Sprintf("Apply the file on both %s first. The machines have to reach each other on the ports %s", strings.Join(a.machines.others(a.Host), " and "), a.machines.ports())
	switch id, err := storeID(ctx, a.before); {
	case errors.Is(err, sqlite.ErrMoved): // an earlier attempt has come that far
		return nil
	case err != nil:
		return err
	case id != a.machines.StoreID:
		return fmt.Errorf("%s was prepared for another store than %s\n  Prepare it again", a.File, a.before.Store.File())
	case !a.uncopied():
		return fmt.Errorf("%s holds an earlier copy of this store\n  To grow again, prepare the file with an unused --store-database", a.storeName())
	case !a.member.formed && a.storeAnswers():
		return fmt.Errorf("etcd has no majority on the other machines\n  %s", first)
	case !a.storeAnswers() && !a.mongod.othersWait():
		return fmt.Errorf("MongoDB does not run on both other machines\n  %s\n  %s", a.mongod.others(), first)
	}
	return nil
}

// postponed reports whether the first machine has to keep its store for now, because the user has yet to start its mongod.
func (a *Application) postponed() bool {
	return a.grows() && !a.storeAnswers() && !a.service && !a.mongod.initiates
}

// moveStore stops the first machine's replicore, and copies its store. The other machines can lead from then on.
func (a *Application) moveStore(ctx context.Context) error {
	if !a.grows() || !a.uncopied() || a.postponed() {
		return nil
	}
	if !a.storeAnswers() && !a.dry {
		return fmt.Errorf("MongoDB no longer runs on all three machines\n  %s\n  This machine keeps its store. Repeat this command when they run", a.mongod.members)
	}
	path := a.before.Store.File()
	return a.do(fmt.Sprintf("stop replicore, back up its store as %s.before-growing, and move the store to MongoDB", path), func() error { return a.copyStore(ctx, path) })
}

func (a *Application) copyStore(ctx context.Context, path string) error {
	advice := "Nothing is lost. Stop replicore on this machine if it runs, and repeat this command"
	if a.service {
		if err := setup.Run(ctx, "systemctl", "stop", a.Place.Program); err != nil {
			return err
		}
		fmt.Fprintln(a.Out, "service replicore is stopped for the copy")
		advice = "Nothing is lost, but the control plane is stopped. Repeat this command, or see \"Go back\" in docs/install/grow.md"
	}
	err := backUp(ctx, path, a.Out)
	if err == nil {
		err = CopyStore(ctx, path, a.store, a.storeName(), a.Out)
	}
	if err != nil {
		return fmt.Errorf("%w\n  %s", err, advice)
	}
	a.situation = storeReady
	fmt.Fprintf(a.Out, "the store has moved to %s\n", a.storeName())
	return nil
}

// backUp copies the file of a store that is not in use. Once the store has moved, the earlier backup stays.
func backUp(ctx context.Context, path string, out io.Writer) error {
	source, err := sqlite.OpenSource(ctx, path)
	if err != nil {
		return err
	}
	moved := source.MovedBy() != ""
	if err := source.Close(); err != nil || moved { // closing the last connection moves the write-ahead log into the file
		return err
	}
	if log, err := os.Stat(path + "-wal"); err == nil && log.Size() > 0 {
		return fmt.Errorf("cannot back up %s, because another program has it open", path)
	}
	from, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = from.Close() }()
	backup := path + ".before-growing"
	if err := atomicfile.Copy(backup, from, 0o600, func(draft string) error { return ca.GiveOwner(draft, path) }); err != nil {
		return err
	}
	setup.Report(out, "wrote", backup, "a backup of the store")
	return nil
}

// CopyStore moves the store in a SQLite file to the target. It prints a line at the end of each collection, and every two seconds in between.
func CopyStore(ctx context.Context, path string, target store.CopyTarget, targetName string, progress io.Writer) error {
	source, err := sqlite.OpenSource(ctx, path)
	if err != nil {
		return fmt.Errorf("open the source: %w", err)
	}
	defer func() { _ = source.Close() }()
	printed := time.Now()
	return (&store.Copy{From: replica.NotedSource{Source: source, Path: path}, To: target, TargetName: targetName,
		Progress: func(verb, collection string, done, total int) {
			if done == total || time.Since(printed) >= 2*time.Second {
				fmt.Fprintf(progress, "%s %s: %d of %d\n", verb, collection, done, total)
				printed = time.Now()
			}
		}}).Run(ctx)
}
