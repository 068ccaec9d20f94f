// Package connection connects replictl to its servers, and tells the person if calls are delayed or go through a proxy.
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

// Connection makes the client for the servers in the settings, when it is first needed.
type Connection struct {
	Settings  *settings.Settings
	Console   *console.Console
	Patience  time.Duration  // how long calls are repeated; 0 is the client's default
	Stream    Stream         // set it before the client follows a stream
	Connected *client.Client // nil until Client has succeeded
}

// Stream holds callbacks about a stream that the client follows. They run on the goroutine that follows it. Interrupted gets nil when the stream is
// open again. Waiting gets "" when the primary store answers again.
type Stream struct {
	Interrupted func(error)
	Waiting     func(message string)
}

// Client returns the client for the servers in the settings. The first call makes it.
func (c *Connection) Client() (*client.Client, error) {
	if c.Connected != nil {
		return c.Connected, nil
	}
	var tls *transport.Credentials
	if c.Settings.CAFile != "" {
		var err error
		if tls, err = transport.NewCredentials(transport.TLSFiles{CAFile: c.Settings.CAFile}, nil); err != nil {
			return nil, exit.Usagef("read the roots of the servers: %w", err)
		}
	}
	made, err := client.New(client.Config{
		Servers: c.Settings.Servers, TLS: tls, Token: c.Settings.Token, Version: version.Text(), Patience: c.Patience,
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
			if c.Stream.Interrupted == nil { // whoever follows a stream reports delays itself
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

// proxyLine names the proxy that calls to the servers go through, or returns "". An answer such as 403 Forbidden may come from that proxy.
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
		return fmt.Sprintf("Calls of %s go through the proxy %s://%s, which may have refused this one. To call the server directly, add %s to NO_PROXY.",
			server, proxy.Scheme, proxy.Host, target.Hostname())
	}
	return ""
}

// NoteProxy prints which proxy may have caused an error, if there is one.
func (c *Connection) NoteProxy() {
	if line := proxyLine(c.Settings.Servers, http.ProxyFromEnvironment); line != "" {
		c.Console.NoteWrapped(line)
	}
}
