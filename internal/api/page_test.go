package api_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// cookieOf returns the Cookie header that a browser would send after this response.
func cookieOf(t *testing.T, a answer) string {
	t.Helper()
	cookie, attributes, _ := strings.Cut(ok(t, a, http.StatusNoContent).header.Get("Set-Cookie"), ";")
	for _, want := range []string{"HttpOnly", "Secure", "SameSite=Lax", "Path=/"} {
		if !strings.Contains(attributes, want) {
			t.Errorf("the cookie is not %s: %s", want, attributes)
		}
	}
	return cookie
}

func TestThePageIsForEverybodyAndItsDataIsNot(t *testing.T) {
	s := secure(t)
	for _, path := range []string{"/", "/runs/1", "/start?playbook=x"} {
		if a := call(t, s.handler, "GET", path, "", "Accept", "text/html"); a.status != 200 || !strings.Contains(a.body, "/assets/app-") {
			t.Errorf("%s: %d %s", path, a.status, a.body)
		}
	}
	for _, path := range []string{"/api/v1/runs", "/api/v1/nothing", "/openapi.json", "/docs/"} {
		if a := call(t, s.handler, "GET", path, "", "Accept", "text/html"); a.status != 401 {
			t.Errorf("%s: %d %s", path, a.status, a.body)
		}
	}
	rejected(t, s.as(t, "bare", "GET", "/nothing", ""), 404, "no_such_path") // a client that is not a browser gets a 404
}

func TestALinkLogsOneBrowserInAsItsCreator(t *testing.T) {
	s := secure(t)
	made := into[struct{ Code string }](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/login-codes", ""), 201))
	by := `{"code":"` + made.Code + `"}`
	cookie := cookieOf(t, call(t, s.handler, "POST", "/login/token", by))
	who := into[record.Caller](t, ok(t, call(t, s.handler, "GET", "/api/v1/whoami", "", "Cookie", cookie), 200))
	if who.Name != "wide-operator" || who.Kind != record.CallerToken {
		t.Errorf("the browser is logged in as %+v", who)
	}
	rejected(t, call(t, s.handler, "POST", "/login/token", by), 401, "login_refused", "replictl page")
	rejected(t, call(t, s.handler, "POST", "/api/v1/login-codes", "", "Cookie", cookie), 403, "forbidden") // a login code requires a bearer token
}

func TestABrowserIsLoggedInNoLongerThanItsTokenIsValid(t *testing.T) {
	s := secure(t)
	cookie := cookieOf(t, call(t, s.handler, "POST", "/login/token", `{"token":"`+access.TokenPrefix+`viewer"}`))
	state := func() bool {
		return into[struct {
			LoggedIn bool `json:"logged_in"`
		}](t, ok(t, call(t, s.handler, "GET", "/login/state", "", "Cookie", cookie), 200)).LoggedIn
	}
	if !state() {
		t.Fatal("the browser is not logged in")
	}
	ok(t, s.as(t, "wide-admin", "DELETE", "/api/v1/tokens/viewer", ""), 204)
	s.directory.Read(t.Context())
	if state() {
		t.Error("the browser is logged in with a token that was revoked")
	}
	rejected(t, call(t, s.handler, "GET", "/api/v1/runs", "", "Cookie", cookie), 401, "unauthenticated")
}

func TestOnlyTokensOfCallersLogABrowserIn(t *testing.T) {
	s := secure(t)
	for _, id := range []string{"unknown", "expired", "enroll"} {
		rejected(t, call(t, s.handler, "POST", "/login/token", `{"token":"`+access.TokenPrefix+id+`"}`), 401, "unauthenticated")
	}
	rejected(t, call(t, s.handler, "POST", "/login/token", `{}`), 401, "unauthenticated")
}

func TestAPersonWhoseTokenLoggedABrowserInStaysLoggedInElsewhere(t *testing.T) {
	s := secure(t)
	cookie := cookieOf(t, call(t, s.handler, "POST", "/login/token", `{"token":"`+access.TokenPrefix+`viewer"}`))
	if left := ok(t, call(t, s.handler, "DELETE", "/login/token", "", "Cookie", cookie), 204).header.Get("Set-Cookie"); !strings.Contains(left, "Max-Age=0") {
		t.Errorf("the browser keeps its cookie: %s", left)
	}
	ok(t, s.as(t, "viewer", "GET", "/api/v1/whoami", ""), 200)
}

func TestTheCommandsThatARunOffersAreThoseThatTheCallerMayGive(t *testing.T) {
	s := secure(t)
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "operator", "POST", "/api/v1/runs", startDemo), 201))
	for caller, want := range map[string]string{"viewer": "", "operator": "pause cancel", "approver": "", "admin": "pause cancel"} {
		var verbs []string
		for _, offer := range into[api.List[struct{ Verb, Consequence string }]](t, ok(t, s.as(t, caller, "GET", "/api/v1/runs/"+run.ID+"/commands", ""), 200)).Items {
			if verbs = append(verbs, offer.Verb); offer.Consequence == "" {
				t.Errorf("it is not said what %s does", offer.Verb)
			}
		}
		if got := strings.Join(verbs, " "); got != want {
			t.Errorf("%s is offered %q, not %q", caller, got, want)
		}
	}
}
