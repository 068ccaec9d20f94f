package client_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
)

// This test covers errors in the published SDK's format, and in other formats that agents might use.
func TestErrorsOfOtherAgentsHaveAMessage(t *testing.T) {
	c := client.New(client.Config{})
	for sent, want := range map[string]wire.Error{
		`{"error_msg": "cannot stop the server", "error_cause": "permission denied"}`: {Code: "failed", Message: "cannot stop the server: permission denied"},
		`{"error_msg": "disk is full", "error_trail": "disk is full\n  x\n  y"}`:      {Code: "failed", Message: "disk is full"},
		`{"error": "disk is full"}`:                            {Code: "failed", Message: "disk is full"},
		`{"message": "disk is full"}`:                          {Code: "failed", Message: "disk is full"},
		`{"code": "exit", "message": "exit status 3"}`:         {Code: "exit", Message: "exit status 3"},
		`{"code": "full", "error_msg": "it is not looked at"}`: {Code: "full"},
	} {
		url := answering(t, 200, fmt.Sprintf(`{"id": %q, "state": {"phase": "FAILED", "error": %s}}`, id, sent))
		got, err := c.Get(t.Context(), wire.Agent{URL: url}, id, 0)
		posted, postErr := c.Post(t.Context(), wire.Agent{URL: url}, action, 0)
		cancelled, cancelErr := c.Cancel(t.Context(), wire.Agent{URL: url}, id, wire.CancelRequest{})
		if err != nil || postErr != nil || cancelErr != nil {
			t.Fatal(err, postErr, cancelErr)
		}
		for verb, raw := range map[string]json.RawMessage{"get": got.State.Error, "post": posted.State.Error, "cancel": cancelled.State.Error} {
			var known wire.Error
			if err := json.Unmarshal(raw, &known); err != nil || known != want {
				t.Errorf("%s of %s: %+v, %v", verb, sent, known, err)
			}
			var before, after map[string]any
			if json.Unmarshal([]byte(sent), &before) != nil || json.Unmarshal(raw, &after) != nil {
				t.Fatalf("%s: %s", sent, raw)
			}
			for key, value := range before {
				if after[key] != value {
					t.Errorf("%s of %s lost %s: %s", verb, sent, key, raw)
				}
			}
		}
	}
	for _, sent := range []string{`null`, `"disk is full"`, `7`, `{"reason": 7}`, `{"error": true}`, `["x"]`} {
		url := answering(t, 200, fmt.Sprintf(`{"id": %q, "state": {"phase": "FAILED", "error": %s}}`, id, sent))
		if got, err := c.Get(t.Context(), wire.Agent{URL: url}, id, 0); err != nil || string(got.State.Error) != sent {
			t.Errorf("%s became %s, %v", sent, got.State.Error, err)
		}
	}
}

func TestARejectionByAnotherAgentSaysWhy(t *testing.T) {
	url := answering(t, 400, `{"error": true, "error_msg": "unknown action", "error_cause": "no kind db/x"}`)
	_, err := client.New(client.Config{}).Post(t.Context(), wire.Agent{URL: url}, action, 0)
	if err == nil || !strings.Contains(err.Error(), "rejects this action: unknown action: no kind db/x (") {
		t.Error(err)
	}
}

func TestAnAgentWithoutCancelIsToldFromOneThatFails(t *testing.T) {
	c := client.New(client.Config{})
	for status, want := range map[int]bool{404: true, 405: true, 501: true, 500: false, 503: false, 400: false} {
		url := answering(t, status, "no such path")
		if _, err := c.Cancel(t.Context(), wire.Agent{URL: url}, id, wire.CancelRequest{}); errors.Is(err, wire.ErrCannotStop) != want {
			t.Errorf("%d: %v", status, err)
		}
		if _, err := c.Get(t.Context(), wire.Agent{URL: url}, id, 0); errors.Is(err, wire.ErrCannotStop) {
			t.Errorf("%d of a get: %v", status, err)
		}
	}
}
