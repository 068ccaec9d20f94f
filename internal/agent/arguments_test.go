package agent_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
)

func TestTheAgentEnforcesDeclaredArguments(t *testing.T) {
	say := agent.Command{Command: []string{"printf", "<%s>", "${args.word}"}, Args: agent.Arguments{"word": {Pattern: "[^z]+"}}}
	narrow := agent.Command{Command: say.Command, Args: agent.Arguments{"word": {Pattern: "a+"}}}
	s := serve(t, agent.Config{Secrets: values(map[string]string{"admin": "hunter2"}),
		Actions: map[string]agent.Command{"say": say, "narrow": narrow, "plain": {Command: say.Command}}})
	for name, want := range map[string]string{"say": "<a $(b); c>", "plain": "<${args.word}>"} {
		if state := s.end(s.post(wire.KindExternalPrefix+name, `{"word": "a $(b); c"}`, nil)); state.StdoutTail != want {
			t.Errorf("%s: want %s; got %+v", name, want, state)
		}
	}
	for want, r := range map[string]struct {
		args     string
		metadata map[string]string
	}{
		"must match":              {`{"word": "xyz"}`, nil},
		"cannot begin with -":     {`{"word": "--help"}`, nil},
		"is missing":              {`{}`, nil},
		"cannot contain a secret": {`{"word": "${secret('admin')}"}`, refs(t, wire.SecretRef{Name: "admin", Path: "/word"})},
		"no secret":               {`{"word": "${secret('admin')}"}`, refs(t, wire.SecretRef{Name: "admin", Path: "x/word"})},
	} {
		_, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request(uuid.NewString(), wire.KindExternalPrefix+"say", r.args, r.metadata), 0)
		if !errors.Is(err, wire.ErrRejected) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want a rejection with %q; got %v", r.args, want, err)
		}
	}
	kinds := []string{wire.KindExternalPrefix + "say", wire.KindExternalPrefix + "narrow"}
	if info, err := s.DigestsInfo(t.Context(), wire.Agent{URL: s.url}, kinds); err != nil || info.Digests[kinds[0]] == info.Digests[kinds[1]] {
		t.Errorf("want other digests for other declarations; got %v, %v", info, err)
	}
}
