package datastore

import (
	"testing"

	"github.com/replicante-io/playbooks/tests/stored"
)

// The file has no version, and its reader drops unknown fields. After a rename, an agent would forget to undo a pause of writes.
func TestWrittenByEachReleaseThePendingWorkIsRead(t *testing.T) {
	stored.Each(t, func(t *testing.T, dir string) {
		stored.Must(t, newPendingFile(dir).change(func(p *pendingWork) { stored.Fill(p) }))
	}, func(t *testing.T, dir string) {
		work, err := newPendingFile(dir).read()
		stored.Must(t, err)
		stored.Keeps(t, stored.Read(t, dir, "datastore.json"), work)
	})
}
