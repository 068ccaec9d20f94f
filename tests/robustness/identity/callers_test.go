//go:build integration

package identity

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/cluster"
	"github.com/replicante-io/playbooks/tests/wait"
)

const guarded = `
apiVersion: replicante.io/v1
kind: Playbook
metadata: {name: guarded}
spec:
  approval: required
  stages:
    - name: work
      health: {settle: 0s}
      steps: [{name: act, action: external.agent.replicante.io/act, args: {seconds: "0"}}]
`

// An administrator uses the installation's first token to give roles to other callers.
func TestCallersDoWhatTheirRolesAllow(t *testing.T) {
	t.Parallel()
	in := start(t, cluster.Config{Replicas: 3, Agents: 2, TLS: true, ReplicaYAML: "auth: {bindings: [{token: dashboard, role: viewer}]}"})
	dashboard := in.token("auth", "token", "create", "dashboard")
	alice, bob := in.token("auth", "token", "create", "laptop", "--user", "alice"), in.token("auth", "token", "create", "laptop", "--user", "bob")
	for _, args := range [][]string{{"operator", "--user", "alice"}, {"author", "--user", "alice"}, {"approver", "--user", "alice"}, {"approver", "--user", "bob", "--clusters", "te*"}} {
		in.replictl(append([]string{"auth", "bind"}, args...)...)
	}
	if _, err := in.client().Apply(t.Context(), []client.File{{Name: "guarded.yaml", Data: []byte(guarded)}}); err != nil {
		t.Fatal(err)
	}
	for _, replica := range in.Replicas {
		wait.For(in.T, "the replica knows all tokens and roles", func() error {
			known, err := in.ClientAs(in.Token, replica.URL).Bindings(t.Context())
			if len(known) < 6 { // including the binding of the first token
				return fmt.Errorf("it knows %v, %w", known, err)
			}
			return nil
		})
		for _, test := range []struct {
			certificate, token string
			method, path       string
			want               int
		}{
			{"", "", "GET", "/healthz", 200}, {"", "", "GET", "/readyz", 200},
			{"", "", "GET", "/metrics", 401}, {"test/node-01", "", "GET", "/metrics", 403}, {"", bob, "GET", "/metrics", 403}, {"", dashboard, "GET", "/metrics", 200},
			{"", "", "GET", "/", 200}, {"", "", "GET", "/openapi.json", 401}, {"", "", "GET", "/presence", 401},
			{"", "", "GET", "/api/v1/runs", 401}, {"", "", "GET", "/api/v1/leader", 401}, {"", "", "POST", "/api/v1/runs", 401},
			{"", "rpl_guessed", "GET", "/api/v1/runs", 401},
			{"test/node-01", "", "GET", "/api/v1/runs", 403}, {"test/node-01", "", "POST", "/api/v1/runs", 403},
			{"", dashboard, "GET", "/api/v1/runs", 200}, {"", dashboard, "GET", "/api/v1/clusters/test/nodes", 200},
			{"", dashboard, "POST", "/api/v1/runs", 403}, {"", dashboard, "DELETE", "/api/v1/clusters/test/nodes/node-01", 403},
			{"", dashboard, "GET", "/api/v1/audit", 403}, {"", dashboard, "GET", "/api/v1/tokens", 403},
		} {
			if err := in.expect(replica, test.certificate, test.token, test.method, test.path, test.want); err != nil {
				t.Error(err)
			}
		}
	}

	run, err := in.ClientAs(alice, in.Servers()...).Start(t.Context(), record.RunRequest{Playbook: "guarded", Cluster: in.Cluster})
	if err != nil || run.RequestedBy != "alice" {
		t.Fatalf("the run of alice is one of %q: %v", run.RequestedBy, err)
	}
	approve := record.Command{Verb: record.VerbApprove}
	var refused *client.Error
	if _, err := in.ClientAs(alice, in.Servers()...).Command(t.Context(), run.ID, approve); !errors.As(err, &refused) || refused.Code != "own_request" {
		t.Errorf("alice approves her own run: %v", err)
	}
	if _, err := in.ClientAs(bob, in.Servers()...).Command(t.Context(), run.ID, approve); err != nil {
		t.Fatalf("bob approves: %v", err)
	}
	in.done(run.ID)
	in.approvesNoRunOfOwnSchedule(alice, bob)

	tokens, err := in.client().Tokens(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range tokens {
		if token.User == "bob" {
			in.replictl("auth", "token", "revoke", token.ID)
		}
	}
	revoked := time.Now()
	for _, replica := range in.Replicas {
		wait.For(in.T, "the replica refuses what was revoked", func() error {
			return in.expect(replica, "", bob, "GET", "/api/v1/whoami", http.StatusUnauthorized)
		})
	}
	if took := time.Since(revoked); took > refusedWithin {
		t.Errorf("a token was accepted for %s after it was revoked", took)
	}
	wait.For(in.T, "the audit tells of both", func() error {
		printed := in.replictl("audit", "--run", run.ID, "-o", "json") + in.replictl("audit", "--result", "denied", "-o", "json")
		for _, want := range []string{`"approve-run"`, `"own_request"`, `"dashboard"`, `"bob"`} {
			if !strings.Contains(printed, want) {
				return fmt.Errorf("%s is not in %s", want, printed)
			}
		}
		return nil
	})
}

const eachMinute = `
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: minutely}
spec: {playbook: guarded, cluster: test, cron: "* * * * *"}
`

// approvesNoRunOfOwnSchedule checks that the author of a schedule cannot approve its run, and that another user can.
func (in installation) approvesNoRunOfOwnSchedule(own, other string) {
	in.T.Helper()
	first, second := in.ClientAs(own, in.Servers()...), in.ClientAs(other, in.Servers()...)
	if _, err := first.Apply(in.T.Context(), []client.File{{Name: "minutely.yaml", Data: []byte(eachMinute)}}); err != nil {
		in.T.Fatal(err)
	}
	var run string
	wait.Within(5*time.Minute).For(in.T, "the schedule starts a run", func() error {
		schedule, err := second.Schedule(in.T.Context(), "minutely")
		if run = schedule.LastRunID; run == "" {
			return fmt.Errorf("there is none: %+v, %w", schedule.Results, err)
		}
		return err
	})
	approve := record.Command{Verb: record.VerbApprove}
	var refused *client.Error
	if _, err := first.Command(in.T.Context(), run, approve); !errors.As(err, &refused) || refused.Code != "own_request" {
		in.T.Errorf("who applied the schedule approves its run: %v", err)
	}
	if _, err := second.Command(in.T.Context(), run, approve); err != nil {
		in.T.Errorf("somebody else approves it: %v", err)
	}
	in.done(run)
	if err := first.DeleteSchedule(in.T.Context(), "minutely"); err != nil {
		in.T.Error(err)
	}
}

// token runs a replictl command that creates a token, and returns the token.
func (in installation) token(args ...string) string {
	in.T.Helper()
	printed := in.replictl(args...)
	_, text, found := strings.Cut(printed, "rpl_")
	if !found {
		in.T.Fatalf("there is no token in %s", printed)
	}
	return "rpl_" + strings.TrimSpace(text)
}

// replictl runs a command that must succeed, and returns its output.
func (in installation) replictl(args ...string) string {
	in.T.Helper()
	printed, exit, err := in.Replictl(in.T.Context(), in.Cluster, "", args...)
	if err != nil || exit != 0 {
		in.T.Fatalf("replictl %s: exit %d, %v: %s", strings.Join(args, " "), exit, err, printed)
	}
	return printed
}

// expect sends a plain HTTP request, and checks the status code. The certificate name and the token may each be empty.
func (in installation) expect(replica *cluster.Member, certificate, token, method, path string, want int) error {
	body := strings.NewReader("")
	if method == "POST" {
		body = strings.NewReader(`{"playbook": "work", "cluster": "test"}`)
	}
	request, err := http.NewRequestWithContext(in.T.Context(), method, replica.URL+path, body)
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	answer, err := in.Peers.Client(certificate).Do(request)
	if err != nil {
		return err
	}
	_ = answer.Body.Close()
	if answer.StatusCode != want {
		return fmt.Errorf("%s %s of %s with certificate %q and token %.8q: %d instead of %d", method, path, replica.Name, certificate, token, answer.StatusCode, want)
	}
	return nil
}
