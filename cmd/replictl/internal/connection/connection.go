// Package connection connects replictl to its servers, and tells the user if requests are delayed or go through a proxy.
package connection

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/settings"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
)

// Connection lazily creates the API client for the configured servers.
type Connection struct {
	Settings     *settings.Settings
	Console      *console.Console
	RetryTimeout time.Duration  // how long failed requests are retried; 0 uses the client's default
	Stream       Stream         // must be set before the client follows a stream
	Connected    *client.Client // nil until Client has succeeded
}

// Stream holds callbacks that report the state of a streaming request. They run on the goroutine that reads the stream.
// Interrupted is called with nil after a reconnect. Waiting is called with "" when the primary store is available again.
type Stream struct {
	Interrupted func(error)
	Waiting     func(message string)
}

// Client returns the API client for the configured servers, creating it on the first call.
func (c *Connection) Client() (*client.Client, error) {
	if c.Connected != nil {
		return c.Connected, nil
	}
	var tls *transport.Credentials
	if c.Settings.CAFile != "" {
		var err error
		if tls, err = transport.NewCredentials(transport.TLSFiles{CAFile: c.Settings.CAFile}, nil); err != nil {
			return nil, exit.Usagef("read the CA file: %w", err)
		}
	}
	made, err := client.New(client.Config{
		Servers: c.Settings.Servers, TLS: tls, Token: c.Settings.Token, Version: version.Text(), Patience: c.RetryTimeout,
		Interrupted: func(err error) {
			if c.Stream.Interrupted != nil {
				c.Stream.Interrupted(err)
			}
		},
		Waiting: func(message string) {
			if c.Stream.Waiting != nil {
				c.Stream.Waiting(message)
			}
		},
		Delayed: func(reason error, left time.Duration) {
			if c.Stream.Interrupted == nil { // otherwise the stream's callback reports the delay
				c.Console.Note("%v; trying again for up to %s", reason, left.Round(time.Second))
			}
		},
		Log: hclog.New(&hclog.LoggerOptions{Name: "replictl", Output: c.Console.Err,
			Level: hclog.LevelFromString(c.Settings.LogLevel), JSONFormat: c.Settings.LogFormat == "json"}),
	})
	if err != nil {
		return nil, &exit.Status{Code: exit.Usage, Err: err}
	}
	c.Connected = made
	if c.Settings.Choice != "" {
		c.Console.Note("%s", c.Settings.Choice)
	}
	return made, nil
}

// proxyLine returns a note that names the HTTP proxy in use, or "" if there is none. The user needs to know, because a response
// such as 403 Forbidden may come from the proxy.
func proxyLine(servers []string, proxyOf func(*http.Request) (*url.URL, error)) string {
	for _, server := range servers {
		if !strings.Contains(server, "://") {
			server = "http://" + server
		}
		target, err := url.Parse(server)
		if err != nil {
			continue
		}
		proxy, err := proxyOf(&http.Request{URL: target})
		if err != nil || proxy == nil {
			continue
		}
		return fmt.Sprintf("Requests to %s go through the proxy %s://%s, which may have refused this request. To call the server directly, add %s to NO_PROXY.",
			server, proxy.Scheme, proxy.Host, target.Hostname())
	}
	return ""
}

// NoteProxy tells the user that an HTTP proxy may have caused an error. Without a proxy, it prints nothing.
func (c *Connection) NoteProxy() {
	if line := proxyLine(c.Settings.Servers, http.ProxyFromEnvironment); line != "" {
		c.Console.NoteWrapped(line)
	}
}
