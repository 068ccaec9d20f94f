package api_test

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/storetest"
)

func TestACallerWhoLeavesDoesNotKeepTheDirectoryFromBeingRead(t *testing.T) {
	asking, leave := context.WithCancel(t.Context())
	reads := &store.Interceptor{Store: storetest.NewMemory(), Call: func(_ context.Context, _ string, do func() error) error {
		leave() // the caller disconnects during the read
		return do()
	}}
	directory := api.NewDirectory(reads, record.Access{}, hclog.NewNullLogger())
	if directory.Read(asking) {
		t.Fatal("it was read for a caller who has left")
	}
	if !directory.Read(t.Context()) {
		t.Error("it is not read for the next caller")
	}
}
