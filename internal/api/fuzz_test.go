package api_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/web"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// openToStrangers are the paths that a caller without a login may use.
var openToStrangers = []string{"/healthz", "/readyz", "/login", "/login/callback", "/login/replictl", "/login/accepted", "/login/state", "/login/token", "/logout"}

// FuzzRequests checks that no request causes an internal error, and that a caller without a token gets only the open paths and the static files
// of the web page.
func FuzzRequests(f *testing.F) {
	const token = access.TokenPrefix + "0123456789012345678901234567890123456789012"
	plane := apitest.New(f)
	plane.Elect("core-1", "https://core-1:1")
	term := must(plane.Memory.Term(f.Context()))
	known := record.Token{ID: "t", Name: "t", Kind: record.TokenAPI, Hash: access.HashToken(token), CreatedTS: record.Now(), ExpireTS: record.Now().Add(time.Hour)}
	binding := record.Binding{ID: "t", Token: "t", Role: record.RoleOperator, Clusters: everything, Playbooks: everything}
	if err := store.SaveToken(f.Context(), plane.Memory, term.Term, known, nil); err != nil {
		f.Fatal(err)
	}
	if err := store.SaveBinding(f.Context(), plane.Memory, term.Term, binding, nil); err != nil {
		f.Fatal(err)
	}
	directory := api.NewDirectory(plane.Memory, record.Access{}, hclog.NewNullLogger())
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		directory.Run(ctx)
	}()
	f.Cleanup(func() {
		stop()
		<-ended
	})
	handler := plane.Replica("core-1", func(c *api.Config) { c.Directory, c.Login = directory, api.LoginRequired })
	page := web.Handler()

	login := "Authorization: Bearer " + token
	for _, request := range []string{
		"POST /api/v1/runs HTTP/1.1\n" + login + "\nContent-Type: application/json\n\n" + startDemo,
		"POST /api/v1/validate HTTP/1.1\n" + login + "\nContent-Type: application/yaml\n\n" + apitest.Playbook,
		"GET /api/v1/runs?cluster=demo&limit=2&state=DONE HTTP/1.1\n" + login + "\n\n",
		"GET /api/v1/can-i?permission=read HTTP/1.1\n" + login + "\nReplicante-On-Behalf-Of: me\n\n",
		"GET /api/v1/runs HTTP/1.1\nAuthorization: Bearer rpl_\nReplicante-Caller: eyJraW5kIjoidXNlciJ9\n\n",
		"GET /readyz HTTP/1.1\n\n",
		"GET / HTTP/1.1\n\n",
		"GET /runs HTTP/1.1\nAccept: text/html\n\n",
		"GET /login/state HTTP/1.1\n\n",
	} {
		f.Add(request)
	}
	f.Fuzz(func(t *testing.T, text string) {
		head, body, _ := strings.Cut(text, "\n\n")
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head + "\n\n")))
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // the timeout ends streaming responses
		defer cancel()
		r.Body, r.ContentLength, r.RemoteAddr = httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)).Body, int64(len(body)), "192.0.2.1:1"
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(ctx))
		if w.Code == http.StatusInternalServerError {
			t.Errorf("%q: %s", text, w.Body)
		}
		if w.Code/100 != 2 || slices.Contains(openToStrangers, r.URL.Path) || strings.Contains(head, token) {
			return
		}
		static := httptest.NewRecorder()
		page.ServeHTTP(static, r)
		if w.Code != static.Code || w.Body.String() != static.Body.String() {
			t.Errorf("a stranger gets %d %.200s for %q", w.Code, w.Body, text)
		}
	})
}
