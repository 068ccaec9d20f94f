package client

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// silentServers open streams. The host "off" then sends nothing. Any other sends a heartbeat as rarely as older versions, and the end.
type silentServers struct{}

func (silentServers) RoundTrip(r *http.Request) (*http.Response, error) {
	body, stream := io.Pipe()
	context.AfterFunc(r.Context(), func() { stream.CloseWithError(r.Context().Err()) })
	if r.URL.Host != "off" {
		time.AfterFunc(15*time.Second, func() { _, _ = io.WriteString(stream, ": \n\n") })
		time.AfterFunc(30*time.Second, func() { _, _ = io.WriteString(stream, "event: end\n\n") })
	}
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"text/event-stream"}}, Body: body}, nil
}

func TestASilentStreamMovesToAnotherServerWithinTwentySeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), (20+30)*time.Second)
		defer cancel()
		var reasons []string
		c, _ := New(Config{Servers: []string{"off", "on"}, Interrupted: func(err error) {
			if err != nil {
				reasons = append(reasons, err.Error())
			}
		}})
		c.http.Transport = silentServers{}
		if err := c.Follow(ctx, "run", 0, nil); err != nil || len(reasons) != 1 || !strings.Contains(reasons[0], "http://off") {
			t.Errorf("want the end of the run, and one interruption that names its server; got %v, %q", err, reasons)
		}
	})
}
