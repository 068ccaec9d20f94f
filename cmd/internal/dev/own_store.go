package dev

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/record"
)

// ownStore reserves a primary store for this process. It accepts only a store that "replicore dev" created, and that no other
// instance on this machine uses. If instances on different machines share a store, the instance with the older term exits.
type ownStore struct {
	// unmarked is true for an embedded store from the first release. That release did not record who created a store.
	unmarked     bool
	installation string
	unlock       func()
}

func (o *ownStore) alone(token record.Token, data string) *replica.Alone {
	return &replica.Alone{CreatedBy: record.CreatedByDev, Accept: o.accept, Token: token, LastCommitFile: filepath.Join(data, "last-commit")}
}

func (o *ownStore) accept(term record.Term) error {
	switch {
	case term.CreatedBy != record.CreatedByDev && !(o.unmarked && term.CreatedBy == ""):
		return fmt.Errorf("it was not created by replicore dev (installation %s, term %d), and belongs to other replicore processes: "+
			"name a file that does not exist yet, or a MongoDB without the database %s", term.Installation, term.Term, database)
	case o.installation == term.Installation:
		return nil
	}
	unlock, err := lockFile(filepath.Join(os.TempDir(), "replicore-dev-"+filepath.Base(term.Installation)+".lock"))
	if errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another replicore dev uses it: stop that process, or name another store (%w)", err)
	}
	if err != nil {
		return fmt.Errorf("lock the store for this process: %w", err)
	}
	o.release()
	o.installation, o.unlock = term.Installation, unlock
	return nil
}

// madeByFirstVersion reports whether the first release created the data directory. Only in that release did all agents share one port.
func madeByFirstVersion(data string) bool {
	_, err := os.Stat(filepath.Join(data, "agents", "port"))
	return err == nil
}

func (o *ownStore) release() {
	if o.unlock != nil {
		o.unlock()
	}
}
