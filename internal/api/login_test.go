package api_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// secured is a test control plane that requires logins. It has two tokens per role. For example, the token "viewer" covers only the
// cluster "demo" and the playbook "restart", and "wide-viewer" covers everything.
type secured struct {
	*apitest.Plane
	handler   http.Handler
	directory *api.Directory
	term      int64
}

var everything = []string{"*"}

func secure(t *testing.T) *secured {
	t.Helper()
	s := &secured{Plane: apitest.New(t)}
	s.Elect("core-1", "https://core-1:1")
	term := must(s.Memory.Term(t.Context()))
	for _, role := range record.Roles {
		for name, of := range map[string][2][]string{string(role): {{"demo"}, {"restart"}}, "wide-" + string(role): {everything, everything}} {
			s.save(t, term.Term, record.Token{ID: name, Name: name, Kind: record.TokenAPI})
			binding := record.Binding{ID: name, Token: name, Role: role, Clusters: of[0], Playbooks: of[1]}
			if err := store.SaveBinding(t.Context(), s.Memory, term.Term, binding, nil); err != nil {
				t.Fatal(err)
			}
		}
	}
	s.save(t, term.Term, record.Token{ID: "bare", Name: "bare", Kind: record.TokenAPI})
	s.save(t, term.Term, record.Token{ID: "expired", Name: "wide-admin", Kind: record.TokenAPI, ExpireTS: record.Now().Add(-time.Second)})
	s.save(t, term.Term, record.Token{ID: "enroll", Name: "wide-admin", Kind: record.TokenEnroll})
	directory := api.NewDirectory(s.Memory, record.Access{}, hclog.NewNullLogger())
	s.directory, s.term = directory, term.Term
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		directory.Run(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	s.handler = s.Replica("core-1", func(c *api.Config) { c.Directory, c.Login = directory, api.LoginRequired })
	wait.Until(t, "the replica knows the tokens", func() bool { return s.as(t, "bare", "GET", "/api/v1/leader", "").status == http.StatusOK })
	return s
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s *secured) save(t *testing.T, term int64, token record.Token) {
	t.Helper()
	token.Hash, token.CreatedTS = access.HashToken(access.TokenPrefix+token.ID), record.Now()
	if token.ExpireTS.IsZero() {
		token.ExpireTS = record.Now().Add(time.Hour)
	}
	if err := store.SaveToken(t.Context(), s.Memory, term, token, nil); err != nil {
		t.Fatal(err)
	}
}

// as sends a request that is authenticated by the token with the given ID.
func (s *secured) as(t *testing.T, id, method, path, body string, headers ...string) answer {
	t.Helper()
	return call(t, s.handler, method, path, body, append([]string{"Authorization", "Bearer " + access.TokenPrefix + id}, headers...)...)
}

// needs maps each operation to the permission that it requires. The test fails if an operation is missing.
var needs = map[string]access.Permission{
	"apply": access.Write, "validate": access.Read, "list-playbooks": access.Read, "get-playbook": access.Read, "list-revisions": access.Read,
	"get-agenda": access.Read, "explain-cron": access.Read, "check-draft": access.Read, "plan-draft": access.Write, "list-actions": access.Read,
	"list-schedules": access.Read, "start-run-later": access.Start, "get-schedule": access.Read, "delete-schedule": access.Write, "suspend-schedule": access.Write, "resume-schedule": access.Write,
	"exec": access.Start, "diff": access.Read, "list-freezes": access.Read, "get-freeze": access.Read, "delete-freeze": access.Write,
	"start-run": access.Start, "plan": access.Start, "list-runs": access.Read, "get-run": access.Read, "list-run-nodes": access.Read, "get-run-node": access.Read, "list-events": access.Read,
	"get-playbook-stats": access.Read, "list-node-runs": access.Read, "suggest-run-filters": access.Read,
	"get-run-grid": access.Read, "get-stage-grid": access.Read, "plan-run": access.Read, "plan-restart": access.Read, "show-run-live": access.Read,
	"pause-run": access.Control, "resume-run": access.Control, "cancel-run": access.Control, "retry-run": access.Control, "resolve-node": access.Control,
	"approve-run": access.Approve, "reject-run": access.Reject, "confirm-run": access.Control, "list-run-commands": access.Read,
	"checkup": access.Read, "checkup-control-plane": access.Read, "checkup-replica": access.Read, "find-nodes": access.Read, "get-behind": access.Read,
	"list-findings": access.Read, "get-history": access.Read, "get-history-lines": access.Read, "get-cluster-condition": access.Read, "checkup-cluster": access.Read,
	"get-cluster-history": access.Read, "get-cluster-history-lines": access.Read, "compare-nodes": access.Read, "get-cluster": access.Read, "delete-cluster": access.Describe,
	"list-clusters": access.Read, "list-nodes": access.Read, "draw-cluster": access.Read, "get-node": access.Read, "forget-node": access.Forget, "disable-node": access.Forget, "enable-node": access.Forget, "replace-node": access.Forget,
	"hold-node": access.Start, "renew-hold": access.Start, "release-node": access.Control, "leader": access.Known, "list-replicas": access.Known, "status": access.Known,
	"create-login-code": access.Known, "whoami": access.Known, "can-i": access.Known, "create-own-token": access.Known, "revoke-own-token": access.Known, "list-audit": access.Audit,
	"list-campaign-clusters": access.Read, "get-run-timeline": access.Read, "get-run-report": access.Read,
	"stream-output": access.Read, "download-output": access.Read,
	"list-notifications": access.Read, "retry-notification": access.Control, "retry-hook": access.Control, "test-hook": access.Control,
	"list-tokens": access.Grant, "create-token": access.Grant, "revoke-token": access.Grant,
	"create-enroll-token": access.Enroll, "invite": access.Enroll, "revoke-invitation": access.Enroll, "renew": access.Known,
	"list-bindings": access.Grant, "bind": access.Grant, "unbind": access.Grant,
}

// forAll lists the operations that require a role on all clusters or on all playbooks.
var forAll = []string{"exec", "apply", "plan-draft", "delete-cluster", "forget-node", "disable-node", "enable-node", "replace-node", "hold-node", "renew-hold", "release-node", "list-audit", "create-enroll-token", "invite", "revoke-invitation", "list-tokens", "create-token", "revoke-token", "unbind", "retry-hook", "test-hook"}

func createToken(text string, life time.Duration) string {
	return fmt.Sprintf(`{"name":"ci","hash":%q,"expire_ts":%q}`, access.HashToken(text), time.Now().Add(life).UTC().Format(time.RFC3339))
}

func TestEveryOperationIsForThoseWithItsPermission(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo), 201))
	ended := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo), 201))
	s.Move(ended.ID, apitest.Change{State: record.RunDone, Event: record.EventRunFinished})
	var description struct {
		Paths map[string]map[string]struct {
			OperationID string `json:"operationId"`
		}
	}
	if err := json.Unmarshal([]byte(ok(t, s.as(t, "bare", "GET", "/openapi.json", ""), 200).body), &description); err != nil {
		t.Fatal(err)
	}
	seen, addresses := 0, 0
	for path, methods := range description.Paths {
		if !strings.HasPrefix(path, "/api/v1/") {
			continue
		}
		for method, operation := range methods {
			// These operations need no login. See TestANodeEnrolsOnceWithATokenForIt.
			if slices.Contains([]string{"enroll", "join", "check-join"}, operation.OperationID) {
				continue
			}
			command, foreseen := strings.CutPrefix(operation.OperationID, "foresee-") // a dry run needs the same permission as its command
			permission, known := needs[command]
			if !known {
				t.Errorf("it is not known here what %s needs", operation.OperationID)
				continue
			}
			if !foreseen {
				seen++
			}
			addresses++
			path = strings.Replace(path, "/runs/{id}/live", "/runs/"+ended.ID+"/live", 1) // use a finished run, so that the stream ends
			path := strings.NewReplacer("/runs/{id}", "/runs/"+run.ID, "/clusters/{id}", "/clusters/demo", "{node}", "nobody", "{name}", "restart").Replace(path)
			body := map[string]string{"start-run": startDemo, "plan": startDemo, "start-run-later": later(time.Now().Add(time.Hour), ""), "apply": apitest.Playbook, "validate": apitest.Playbook, "diff": apitest.Playbook,
				"resolve-node": `{"state":"DONE","reason":"x"}`, "bind": `{"user":"alice","role":"viewer","clusters":["demo"],"playbooks":["restart"]}`,
				"check-draft": draft(apitest.Playbook, "", ""), "plan-draft": draft(apitest.Playbook, "restart", "demo"),
				"create-token": createToken("x", time.Hour), "renew": `{"request":""}`, "replace-node": `{"certificate":""}`, "hold-node": `{}`, "release-node": `{}`, "exec": `{"action":"version"}`,
				"create-enroll-token": strings.Replace(createToken("x", time.Hour), `"name":"ci",`, "", 1),
				"invite":              strings.Replace(createToken("y", time.Hour), `"name":"ci",`, "", 1),
				"foresee-apply":       apitest.Playbook, "foresee-create-token": `{"name":"ci"}`, "foresee-create-enroll-token": `{}`, "foresee-invite": `{}`,
				"foresee-bind": `{"user":"alice","role":"viewer","clusters":["demo"],"playbooks":["restart"]}`}[operation.OperationID]
			method := strings.ToUpper(method)
			from := fmt.Sprintf("10.0.0.%d:1", addresses)
			for _, stranger := range []string{"unknown", "expired", "enroll"} {
				rejected(t, s.as(t, stranger, method, path, body, addressOf, from), 401, "unauthenticated")
			}
			rejected(t, call(t, s.handler, method, path, body, addressOf, from), 401, "unauthenticated")
			if operation.OperationID == "revoke-own-token" {
				continue // the operation would revoke the test's tokens
			}
			for _, role := range record.Roles {
				for _, name := range []string{string(role), "wide-" + string(role)} {
					may := permission == access.Known || slices.Contains(access.RolesWith(permission), role) ||
						command == "delete-schedule" && slices.Contains(access.RolesWith(access.Start), role) // allowed for a one-time schedule
					if slices.Contains(forAll, command) {
						may = may && name != string(role)
					}
					a := s.as(t, name, method, path, body)
					hidden := a.status == 404 && strings.Contains(a.body, "there is no run") && !strings.Contains(a.body, "with a node")
					if denied := a.status == 403 || a.status == 401 || hidden; denied == may {
						t.Errorf("%s as %s: %d %s", operation.OperationID, name, a.status, a.body)
					}
				}
			}
		}
	}
	if seen != len(needs) {
		t.Errorf("%d operations were seen of %d", seen, len(needs))
	}
}

func TestADiffShowsOnlyWhatTheCallerMayRead(t *testing.T) {
	s := secure(t)
	const head = "---\napiVersion: replicante.io/v1\nmetadata: {name: other}\n"
	stored := strings.Replace(apitest.Playbook, `name: restart, version: "1"`, "name: other, version: hush", 1) +
		head + "kind: Schedule\nspec: {playbook: other, cluster: hush, cron: '0 3 * * *'}\n" +
		head + "kind: Freeze\nspec: {clusters: [hush], reason: test}\n" + head + "kind: Cluster\nspec: {description: hush}\n"
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", stored), 200)
	mine := strings.ReplaceAll(stored, "hush", "demo")
	if got := ok(t, s.as(t, "viewer", "POST", "/api/v1/diff", mine), 200).body; strings.Contains(got, "hush") || strings.Count(got, `"result":"created"`) != 4 {
		t.Errorf("want four new documents; got %s", got)
	}
	if got := ok(t, s.as(t, "wide-viewer", "POST", "/api/v1/diff", mine), 200).body; strings.Count(got, `"result":"changed"`) != 4 {
		t.Errorf("want four changed documents; got %s", got)
	}
}

func TestACallerIsBelievedOnlyFromAReplica(t *testing.T) {
	s := secure(t)
	forged := must(json.Marshal(record.Caller{Name: "boss", Kind: record.CallerUser}))
	header := []string{"Replicante-Caller", base64.StdEncoding.EncodeToString(forged), "Replicante-Forwarded", "core-2"}
	rejected(t, call(t, s.handler, "GET", "/api/v1/leader", "", header...), 401, "unauthenticated")
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo, header...), 201))
	if run.RequestedBy != "wide-operator (token)" {
		t.Errorf("the run was requested by %q", run.RequestedBy)
	}
	for peer, status := range map[transport.Peer]int{
		{Installation: "i", Controller: "core-2"}: 403, {Installation: "i", Cluster: "demo", Node: "node-1"}: 401,
	} {
		r := httptest.NewRequestWithContext(transport.WithPeer(t.Context(), peer), "GET", "/api/v1/runs", nil)
		for i := 0; i < len(header); i += 2 {
			r.Header.Set(header[i], header[i+1])
		}
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		if peer.IsController() != strings.Contains(w.Body.String(), "boss") || w.Code/100 != 4 {
			t.Errorf("from %s, who should get %d: %d %s", peer, status, w.Code, w.Body)
		}
	}
}

func TestARequesterCannotApproveTheirOwnRun(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-admin", "POST", "/api/v1/runs", startDemo), 201))
	for requestedBy, want := range map[string]string{"wide-admin (token)": "You requested this run", "schedule/nightly": "applied or resumed its schedule"} {
		s.Fail(&record.RejectedError{Code: record.CodeOwnRequest, Data: record.Document{"run": run.ID, "requested_by": requestedBy, "actor": "wide-admin (token)"}})
		rejected(t, s.as(t, "wide-admin", "POST", "/api/v1/runs/"+run.ID+"/approve", ""), 403, "own_request", want, "somebody else")
	}
	s.Fail(nil)
	ok(t, s.as(t, "approver", "POST", "/api/v1/runs/"+run.ID+"/approve", ""), 200)
}

func TestAScheduleSaysWhoAppliedAndWhoResumedIt(t *testing.T) {
	s := secure(t)
	text := "---\n" + apitest.Playbook + schedule
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", text), 200)
	ok(t, s.as(t, "author", "POST", "/api/v1/schedules/nightly/suspend", ""), 200)
	got := into[record.Schedule](t, ok(t, s.as(t, "admin", "POST", "/api/v1/schedules/nightly/resume", ""), 200))
	if got.AppliedBy != "wide-admin (token)" || got.ResumedBy != "admin (token)" {
		t.Errorf("it was applied by %q and resumed by %q", got.AppliedBy, got.ResumedBy)
	}
	ok(t, s.as(t, "admin", "POST", "/api/v1/apply", schedule), 200) // changes nothing
	if got := into[record.Schedule](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/schedules/nightly", ""), 200)); got.AppliedBy != "wide-admin (token)" {
		t.Errorf("after it was applied again as it is, it was applied by %q", got.AppliedBy)
	}
	ok(t, s.as(t, "admin", "POST", "/api/v1/apply", strings.Replace(schedule, "0 2 ", "0 3 ", 1)), 200)
	if got := into[record.Schedule](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/schedules/nightly", ""), 200)); got.AppliedBy != "admin (token)" || got.ResumedBy != "" {
		t.Errorf("after a change it was applied by %q and resumed by %q", got.AppliedBy, got.ResumedBy)
	}
}

func TestResumingAScheduleRequiresPermissionToStartRuns(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", "---\n"+apitest.Playbook+schedule), 200)
	ok(t, s.as(t, "author", "POST", "/api/v1/schedules/nightly/suspend", ""), 200)
	rejected(t, s.as(t, "author", "POST", "/api/v1/schedules/nightly/resume", ""), 403, "forbidden", "operator")
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/schedules/nightly/resume", ""), 200)
}

// The schedule and the freezes belong to a cluster that is hidden from the callers, who may only see the cluster "demo".
func TestHiddenDocumentsAppearNotToExist(t *testing.T) {
	s := secure(t)
	s.Nodes("other", "node-1")
	frozen := func(name, clusters string) string {
		return strings.NewReplacer("sales", name, "'orders*'", clusters).Replace(freeze)
	}
	hidden := strings.Replace(schedule, "cluster: demo", "cluster: other", 1)
	ok(t, s.as(t, "wide-admin", "POST", "/api/v1/apply", "---\n"+apitest.Playbook+hidden+frozen("theirs", "other, 'o*'")+frozen("ours", "other, 'd?m*'")), 200)
	for _, path := range []string{"schedules/nightly", "freezes/theirs"} {
		kind, name, _ := strings.Cut(path, "/")
		for _, caller := range []string{"viewer", "admin"} {
			absent := s.as(t, caller, "GET", "/api/v1/"+kind+"/absent", "")
			for _, method := range []string{"GET", "DELETE"} {
				if a := s.as(t, caller, method, "/api/v1/"+path, ""); method == "GET" || caller == "admin" {
					if a.status != 404 || a.body != strings.ReplaceAll(absent.body, "absent", name) {
						t.Errorf("%s %s as %s: %d %s, and not %s", method, path, caller, a.status, a.body, absent.body)
					}
				}
			}
		}
		ok(t, s.as(t, "wide-viewer", "GET", "/api/v1/"+path, ""), 200)
	}
	if list := into[items[record.Freeze]](t, ok(t, s.as(t, "viewer", "GET", "/api/v1/freezes", ""), 200)); len(list.Items) != 1 || list.Items[0].Name != "ours" {
		t.Errorf("the freezes of demo are %+v", list.Items)
	}
	ok(t, s.as(t, "viewer", "GET", "/api/v1/freezes/ours", ""), 200)
	rejected(t, s.as(t, "admin", "DELETE", "/api/v1/freezes/ours", ""), 403, "forbidden", "cluster other")
	for _, text := range []string{schedule, frozen("theirs", "demo")} {
		if f := rejected(t, s.as(t, "admin", "POST", "/api/v1/apply", text), 403, "forbidden", "choose another name"); strings.Contains(f.Detail, "other.") {
			t.Errorf("it tells of what: %s", f.Detail)
		}
	}
	unseen := strings.Replace(schedule, "playbook: restart", "playbook: backup", 1)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", strings.Replace(apitest.Playbook, "name: restart,", "name: backup,", 1)), 200)
	rejected(t, s.as(t, "viewer", "POST", "/api/v1/validate", unseen), 422, "invalid_playbook")
	ok(t, s.as(t, "wide-viewer", "POST", "/api/v1/validate", unseen), 200)
}

// endless is a body that never ends.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	e.read += len(p)
	return copy(p, strings.Repeat(" ", len(p))), nil
}

func TestStrangersSendOnlySmallBodies(t *testing.T) {
	s := secure(t)
	node := transport.WithPeer(t.Context(), transport.Peer{Installation: "i", Cluster: "demo", Node: "node-1"})
	for path, ctx := range map[string]context.Context{"/api/v1/enroll": t.Context(), "/api/v1/apply": node} {
		body := &endless{}
		r := httptest.NewRequestWithContext(ctx, "POST", path, io.LimitReader(body, 1<<20))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		s.handler.ServeHTTP(w, r)
		if w.Code != http.StatusRequestEntityTooLarge || body.read > 16<<10 {
			t.Errorf("%s: %d after %d bytes: %s", path, w.Code, body.read, w.Body)
		}
	}
}

// runsAsked counts the runs that list requests read from the store.
type runsAsked struct {
	store.Store
	runs int
}

func (r *runsAsked) Runs(ctx context.Context, filter store.RunFilter, page store.Page) ([]record.Run, string, error) {
	runs, next, err := r.Store.Runs(ctx, filter, page)
	r.runs += len(runs)
	return runs, next, err
}

func TestListsShowWhatTheCallerMaySee(t *testing.T) {
	s := secure(t)
	s.Nodes("other", "node-1")
	other := strings.Replace(apitest.Playbook, "name: restart,", "name: backup,", 1)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook+"---\n"+other), 200)
	var ids []string
	for i := range 40 {
		start := fmt.Sprintf(`{"playbook":%q,"cluster":%q}`, []string{"restart", "backup"}[i%2], []string{"demo", "other"}[i/2%2])
		ids = append(ids, into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", start), 201)).ID)
	}
	count := func(as, path string) (items int) {
		cursor := ""
		for {
			page := into[api.List[map[string]any]](t, ok(t, s.as(t, as, "GET", path+"?limit=3&cursor="+cursor, ""), 200))
			if items += len(page.Items); page.NextCursor == "" {
				return items
			}
			cursor = page.NextCursor
		}
	}
	for path, want := range map[string][2]int{"/api/v1/runs": {10, 40}, "/api/v1/playbooks": {1, 2}} {
		if got := [2]int{count("viewer", path), count("wide-viewer", path)}; got != want {
			t.Errorf("%s: %v items, not %v", path, got, want)
		}
	}
	asked := &runsAsked{Store: s.Memory}
	s.handler = s.Replica("core-1", func(c *api.Config) { c.Directory, c.Login, c.Store = s.directory, api.LoginRequired, asked })
	if got := count("viewer", "/api/v1/runs"); got != 10 || asked.runs > 10 {
		t.Errorf("for a list of %d runs, %d were read", got, asked.runs)
	}
	if a := s.as(t, "viewer", "GET", "/api/v1/clusters", ""); strings.Contains(a.body, "other") {
		t.Error(a.body)
	}
	rejected(t, s.as(t, "viewer", "GET", "/api/v1/runs/"+ids[1], ""), 404, "not_found")
	rejected(t, s.as(t, "viewer", "GET", "/api/v1/clusters/other/nodes", ""), 403, "forbidden", "viewer", "other")
}

func TestARevokedTokenIsRefusedWithinSeconds(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo), 201))
	streamed := make(chan struct{})
	go func() {
		defer close(streamed)
		s.as(t, "wide-admin", "GET", "/api/v1/runs/"+run.ID+"/events", "", "Accept", "text/event-stream")
	}()
	term := must(s.Memory.Term(t.Context()))
	if err := store.RevokeToken(t.Context(), s.Memory, term.Term, "wide-admin", record.Now(), nil); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the token is refused", func() bool {
		return s.as(t, "wide-admin", "GET", "/api/v1/leader", "").status == http.StatusUnauthorized
	})
	select {
	case <-streamed:
	case <-time.After(2 * time.Minute):
		t.Fatal("its stream of events goes on")
	}
}

func TestRefusalsAreInTheAuditAndLimited(t *testing.T) {
	s := secure(t)
	rejected(t, s.as(t, "viewer", "POST", "/api/v1/runs", startDemo, "X-Request-Id", "mine"), 403, "forbidden")
	for range 30 {
		rejected(t, s.as(t, "unknown", "GET", "/api/v1/runs", ""), 401, "unauthenticated")
	}
	rejected(t, s.as(t, "unknown", "GET", "/api/v1/runs", ""), 429, "too_many_requests")
	ok(t, s.as(t, "viewer", "GET", "/api/v1/runs", ""), 200) // a valid token is not rate-limited
	ok(t, call(t, s.handler, "GET", "/healthz", ""), 200)
	var entries []record.AuditEntry
	wait.Until(t, "the audit has 31 entries", func() bool {
		entries, _, _ = s.Memory.AuditEntries(t.Context(), store.AuditFilter{}, store.Page{})
		return len(entries) == 31
	})
	forbidden := slices.IndexFunc(entries, func(e record.AuditEntry) bool { return e.Code == "forbidden" })
	if forbidden < 0 {
		t.Fatal("the audit lacks the forbidden start")
	}
	if e := entries[forbidden]; e.Result != record.AuditDenied || e.Caller.Name != "viewer" || e.Operation != "start-run" || e.RequestID != "mine" ||
		e.Status != 403 || e.Target.Cluster != "demo" || e.Target.Playbook != "restart" {
		t.Errorf("the audit does not say who was denied what: %+v", e)
	}
}

func TestATokenThatIsCreatedLetsItsBearerIn(t *testing.T) {
	s := secure(t)
	text := access.NewTokenText()
	create := createToken(text, time.Hour)
	made := into[record.Token](t, ok(t, s.as(t, "wide-admin", "POST", "/api/v1/tokens", create, "Idempotency-Key", "k"), 201))
	again := into[record.Token](t, ok(t, s.as(t, "wide-admin", "POST", "/api/v1/tokens", create, "Idempotency-Key", "k"), 201))
	if made.ID == "" || made.ID != again.ID || made.Hash != "" || made.CreatedBy != "wide-admin (token)" {
		t.Errorf("%+v, again %+v", made, again)
	}
	rejected(t, s.as(t, "wide-admin", "POST", "/api/v1/tokens", create), 409, "exists")
	for _, life := range []time.Duration{-time.Minute, 367 * 24 * time.Hour} {
		rejected(t, s.as(t, "wide-admin", "POST", "/api/v1/tokens", createToken("y", life)), 422, "bad_value", "expire_ts")
	}
	id := strings.TrimPrefix(text, access.TokenPrefix)
	wait.Until(t, "the new token is accepted", func() bool { return s.as(t, id, "GET", "/api/v1/whoami", "").status == 200 })
	rejected(t, s.as(t, id, "GET", "/api/v1/runs", ""), 403, "forbidden", "ci (token)", "viewer")
	bound := into[record.Binding](t, ok(t, s.as(t, "wide-admin", "POST", "/api/v1/bindings", `{"token":"ci","role":"operator","clusters":["d*"]}`), 201))
	wait.Until(t, "its binding holds", func() bool { return s.as(t, id, "GET", "/api/v1/runs", "").status == 200 })
	who := into[struct {
		Name     string
		Bindings []record.Binding
	}](t, ok(t, s.as(t, id, "GET", "/api/v1/whoami", ""), 200))
	if who.Name != "ci" || len(who.Bindings) != 1 || who.Bindings[0].ID != bound.ID || !slices.Equal(who.Bindings[0].Playbooks, everything) {
		t.Errorf("want ci with its one binding for all playbooks; got %+v", who)
	}
	for query, allowed := range map[string]bool{"start&cluster=demo": true, "start&cluster=other": false, "start": false, "approve&cluster=demo": false, "read": true} {
		if a := ok(t, s.as(t, id, "GET", "/api/v1/can-i?permission="+query, ""), 200); strings.Contains(a.body, `"allowed":true`) != allowed {
			t.Errorf("%s: %s", query, a.body)
		} else if strings.Contains(a.body, `"ask":[`) == allowed {
			t.Errorf("whom to ask for %s: %s", query, a.body)
		}
	}
	ok(t, s.as(t, "wide-admin", "DELETE", "/api/v1/bindings/"+bound.ID, ""), 204)
	rejected(t, s.as(t, "wide-admin", "DELETE", "/api/v1/bindings/"+bound.ID, ""), 404, "not_found", "no binding")
	ok(t, s.as(t, "wide-admin", "DELETE", "/api/v1/tokens/"+made.ID, ""), 204)
	rejected(t, s.as(t, "wide-admin", "DELETE", "/api/v1/tokens/none", ""), 404, "not_found", "no token")
	wait.Until(t, "the revoked token is refused", func() bool { return s.as(t, id, "GET", "/api/v1/whoami", "").status != 200 })
}

func TestAnAdministratorOfSomeClustersGrantsOnlyWhatIsForThem(t *testing.T) {
	s := secure(t)
	bind := func(binding string) answer { return s.as(t, "admin", "POST", "/api/v1/bindings", binding) }
	for _, more := range []string{
		`{"token":"admin","role":"admin"}`, `{"token":"admin","role":"admin","clusters":["demo"]}`, `{"user":"x","role":"viewer","clusters":["d*"],"playbooks":["restart"]}`,
		`{"user":"x","role":"viewer","clusters":["demo","other"],"playbooks":["restart"]}`,
	} {
		rejected(t, bind(more), 403, "forbidden")
	}
	own := into[record.Binding](t, ok(t, bind(`{"user":"x","role":"admin","clusters":["demo"],"playbooks":["restart"]}`), 201))
	for _, wrong := range []string{
		`{"role":"admin"}`, `{"user":"x","token":"y","role":"admin"}`, `{"user":"x ","role":"admin"}`, `{"user":"x","role":"boss"}`, `{"user":"x","role":"admin","clusters":["a b"]}`,
	} {
		if a := bind(wrong); a.status != 422 && a.status != 400 {
			t.Errorf("%s: %d %s", wrong, a.status, a.body)
		}
	}
	rejected(t, s.as(t, "admin", "DELETE", "/api/v1/bindings/wide-admin", ""), 403, "forbidden")
	wait.Until(t, "the binding can be deleted", func() bool { return s.as(t, "admin", "DELETE", "/api/v1/bindings/"+own.ID, "").status == 204 })
	if a := s.as(t, "admin", "GET", "/api/v1/bindings", ""); a.status != 200 || strings.Contains(a.body, "wide-") || !strings.Contains(a.body, `"viewer"`) {
		t.Errorf("want only the bindings of its own clusters; got %d %s", a.status, a.body)
	}
}

func TestAReplicaThatCannotReadTheTokensRefusesNone(t *testing.T) {
	s := secure(t)
	away := &store.Interceptor{Store: s.Memory, Call: func(context.Context, string, func() error) error { return store.ErrUnavailable }}
	unread := api.NewDirectory(away, record.Access{}, hclog.NewNullLogger())
	s.handler = s.Replica("core-2", func(c *api.Config) { c.Directory, c.Login = unread, api.LoginRequired })
	for range 40 { // more than the rate limit for failed logins
		rejected(t, s.as(t, "viewer", "GET", "/api/v1/runs", ""), 503, "store_unavailable")
	}
	rejected(t, call(t, s.handler, "GET", "/api/v1/runs", "", "Cookie", "__Host-replicante-session="+access.TokenPrefix+"viewer"), 503, "store_unavailable")
	ok(t, s.as(t, "viewer", "GET", "/healthz", ""), 200)
	rejected(t, call(t, s.handler, "GET", "/api/v1/runs", "", "Authorization", "Bearer nonsense"), 401, "unauthenticated")
}

func TestAProgramThatNamesNobodyToAskForIsRefused(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	for _, user := range []string{"", "  ", "a\tb", strings.Repeat("a", 201)} {
		rejected(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo, "Replicante-On-Behalf-Of", user), 400, "bad_caller", "1 to 200")
	}
}
