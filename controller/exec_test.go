package controller_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// Exec chooses its response by the name of the action.
func (f *fleet) Exec(ctx context.Context, _ wire.Agent, request wire.ExecRequest) (wire.ExecAnswer, error) {
	switch action := strings.TrimPrefix(request.Kind, wire.KindExternalPrefix); {
	case action == "large":
		return wire.ExecAnswer{ExitCode: new(0), Stdout: request.Node + strings.Repeat("x", 2*wire.MaxExecOutput)}, nil
	case action == "silent", request.Node == "node-1":
		<-ctx.Done()
		return wire.ExecAnswer{}, ctx.Err()
	case request.Node == "node-2":
		return wire.ExecAnswer{}, wire.ErrCannotExec
	}
	time.Sleep(time.Second)
	return wire.ExecAnswer{ExitCode: new(0), Stdout: "7.2"}, nil
}

func TestAnExecOfManyNodesIsBoundedAndLeavesNoneOut(t *testing.T) {
	const nodes = 10_000
	synctest.Test(t, func(t *testing.T) {
		h := newInstallation(t, nodes, needsActions)
		h.lead()
		defer h.kill()
		for action, want := range map[string]string{
			"version": "map[DONE:9998 UNREACHABLE:1 UNSUPPORTED:1]", "silent": "map[NOT_ASKED:6928 UNREACHABLE:3072]", "large": "map[DONE:10000]",
		} {
			begun := time.Now()
			got, err := h.current.Exec(t.Context(), record.Request{}, record.ExecRequest{Cluster: "c", Action: action, Timeout: 10 * time.Second})
			results, size := map[record.ExecResult]int{}, 0
			for _, g := range got.Answers {
				results[g.Result] += len(g.Nodes)
				size += len(g.Stdout)
			}
			if took := time.Since(begun); err != nil || fmt.Sprint(results) != want || took >= 30*time.Second || size > 8<<20 {
				t.Errorf("%s: want %s; got %v and %d bytes after %s, %v", action, want, results, size, took, err)
			}
		}
	})
}
