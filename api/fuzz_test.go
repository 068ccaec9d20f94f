package api_test

import (
	"bufio"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// FuzzRequests: whatever is sent, no mistake is the server's own, and nobody without the text of a token gets anything but health.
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

	login := "Authorization: Bearer " + token
	for _, request := range []string{
		"POST /api/v1/runs HTTP/1.1\n" + login + "\nContent-Type: application/json\n\n" + startDemo,
		"POST /api/v1/validate HTTP/1.1\n" + login + "\nContent-Type: application/yaml\n\n" + apitest.Playbook,
		"GET /api/v1/runs?cluster=demo&limit=2&state=DONE HTTP/1.1\n" + login + "\n\n",
		"GET /api/v1/can-i?permission=read HTTP/1.1\n" + login + "\nReplicante-On-Behalf-Of: me\n\n",
		"GET /api/v1/runs HTTP/1.1\nAuthorization: Bearer rpl_\nReplicante-Caller: eyJraW5kIjoidXNlciJ9\n\n",
		"GET /readyz HTTP/1.1\n\n",
	} {
		f.Add(request)
	}
	f.Fuzz(func(t *testing.T, text string) {
		head, body, _ := strings.Cut(text, "\n\n")
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(head + "\n\n")))
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond) // ends streams
		defer cancel()
		r.Body, r.ContentLength, r.RemoteAddr = httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)).Body, int64(len(body)), "192.0.2.1:1"
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(ctx))
		if w.Code == http.StatusInternalServerError {
			t.Errorf("%q: %s", text, w.Body)
		}
		open := r.URL.Path == "/healthz" || r.URL.Path == "/readyz" || r.URL.Path == "/metrics"
		if w.Code/100 == 2 && !open && !strings.Contains(head, token) {
			t.Errorf("a stranger gets %d %.200s for %q", w.Code, w.Body, text)
		}
	})
}
