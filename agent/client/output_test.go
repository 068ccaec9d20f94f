package client_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
)

func TestOutputTakesOnlyWhatFollowsTheProtocol(t *testing.T) {
	const hello = `{"offset":2,"stream":"stdout","text":"hello"}` + "\n"
	for name, c := range map[string]struct {
		status     int
		kind, body string
		is         error
		says, text string
	}{
		"complete":           {status: 200, kind: wire.MediaTypeOutput, body: hello + `{"offset":7,"last":true}` + "\n", text: "hello"},
		"cut":                {status: 200, kind: wire.MediaTypeOutput, body: hello, is: io.ErrUnexpectedEOF, text: "hello"},
		"repeated":           {status: 200, kind: wire.MediaTypeOutput, body: hello + hello, says: "offset 2 instead of 7", text: "hello"},
		"unknown stream":     {status: 200, kind: wire.MediaTypeOutput, body: `{"offset":2,"stream":"x","text":"a"}`, says: "unknown stream"},
		"endless line":       {status: 200, kind: wire.MediaTypeOutput, body: strings.Repeat("x", 1<<20), says: "too long"},
		"not JSON":           {status: 200, kind: wire.MediaTypeOutput, body: "hello\n", says: "not valid"},
		"another answer":     {status: 200, kind: "application/json", body: "{}", is: wire.ErrNoOutput},
		"an earlier version": {status: 404, body: "404 page not found", is: wire.ErrNoOutput},
		"unknown action":     {status: 404, is: wire.ErrNotFound},
		"expired":            {status: 410, is: wire.ErrOutputGone},
		"busy":               {status: 503, body: `{"error":"too many"}`, says: "too many"},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", c.kind)
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		text := ""
		err := client.New(client.Config{}).Output(t.Context(), wire.Agent{URL: server.URL}, "a", wire.OutputRequest{Offset: 2}, func(line wire.OutputLine) error {
			text += line.Text
			return nil
		})
		server.Close()
		if text != c.text || c.says == "" && !errors.Is(err, c.is) || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %q, %v", name, text, err)
		}
	}
}
