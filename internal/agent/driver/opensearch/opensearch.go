// Package opensearch is the driver of OpenSearch and Elasticsearch. It talks only to its own node's REST API.
package opensearch

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/duration"
	"github.com/replicante-io/playbooks/record"
)

// Kind describes the driver.
var Kind = driver.Kind{Name: "opensearch", Address: "127.0.0.1:9200", LocalLogin: true, Programs: []string{openSearch.mainClass, elasticsearch.mainClass},
	Logins:  []driver.LoginVariables{{Password: "ELASTIC_PASSWORD", DefaultUser: "elastic"}},
	LogName: regexp.MustCompile(`\.log$`), Log: dialect, UnfitPlugins: unfitPackaged,
	Options: []string{"allocation_timeout"}, Elects: true, PeersVerify: true, Rights: rights, Open: open,
	Individual: []string{"shards", "network.host", "network.bind_host", "network.publish_host", "http.port", "transport.port", "discovery.seed_hosts"}}

func rights(c driver.Config) string {
	return strings.ReplaceAll(openSearch.rights+"\n"+elasticsearch.rights, "USER", cmp.Or(c.User, "replicante"))
}

type opensearch struct {
	driver.Base
	config            driver.Config
	client            http.Client
	allocationTimeout time.Duration
	cached            atomic.Pointer[state]
	ownID             atomic.Pointer[string]
	version           atomic.Pointer[string]  // as readOwn has last seen it
	secureTransport   atomic.Bool             // set by Predict
	explained         map[shardID]explanation // for the cached state; only Status uses it
	disk              diskVerdict             // only Status uses it
}

var (
	_ driver.Predictor   = (*opensearch)(nil)
	_ driver.Snapshotter = (*opensearch)(nil)
	_ driver.Cleaner     = (*opensearch)(nil)
	_ driver.Upgrader    = (*opensearch)(nil)
)

func open(c driver.Config) (driver.Driver, error) {
	timeout, err := duration.Parse(cmp.Or(c.Options["allocation_timeout"], "15m"))
	if err != nil || timeout < 10*time.Second || timeout > 24*time.Hour {
		return nil, fmt.Errorf("options.allocation_timeout must be a duration from 10s to 24h, not %q", c.Options["allocation_timeout"])
	}
	return &opensearch{config: c, allocationTimeout: timeout, client: http.Client{
		Transport: &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return c.Connect(ctx, address) },
			TLSClientConfig: c.TLSFor(c.Address), TLSHandshakeTimeout: callTimeout, DisableCompression: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

func (o *opensearch) Close() { o.client.CloseIdleConnections() }

func (o *opensearch) Status(ctx context.Context) (f driver.Facts, err error) {
	a, err := o.ask(ctx)
	if refused, is := errors.AsType[*refusal](err); is && refused.uninitialized {
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "it cannot check logins until it has read its users from the cluster"))
		return f, nil
	}
	if err != nil {
		return f, err
	}
	return judge(a), nil
}

// Peers reports which nodes answer this server. The driver itself connects to no other node.
func (o *opensearch) Peers(ctx context.Context) (map[string]error, error) {
	if _, _, err := o.readOwn(ctx); err != nil {
		return nil, err
	}
	s, err := o.readState(ctx)
	if err != nil {
		return nil, err
	}
	answering, err := o.readNodes(ctx)
	peers := map[string]error{}
	for id, n := range s.Nodes {
		peers[n.Address] = nil
		if _, answers := answering[id]; !answers {
			peers[n.Address] = errors.New("it does not answer this node")
		}
	}
	return peers, err
}

const (
	callTimeout = 30 * time.Second
	maxAnswer   = 64 << 20 // enough for the routing table of about 500,000 shard copies
)

// uninitialized matches the answers of a server that keeps its users in an index, and cannot read that yet.
var uninitialized = regexp.MustCompile(`Security not initialized|cannot read from the \[\w*\] index|\.security-\d|failed to (authenticate|retrieve password hash)`)

// refusal is a response with a status other than 200.
type refusal struct {
	code          int
	kind          string // the type of the server's exception; its reason may quote settings
	uninitialized bool
}

func (r *refusal) Error() string {
	return fmt.Sprintf("the server answers %d (%.80s)", r.code, cmp.Or(r.kind, http.StatusText(r.code)))
}

// explained adds the key and the advice of a missing right.
func (r *refusal) explained() error {
	if r.code == http.StatusUnauthorized || r.kind != "security_exception" {
		return r
	}
	return reason.New(record.ReasonMissingRight, "%w", r).Advise("repliagent check lists the required privileges")
}

// call sends a request to this node's server, and decodes the response. The body may be nil.
func (o *opensearch) call(ctx context.Context, method, path string, body, into any) error {
	scheme := "http://"
	if o.config.TLS != nil {
		scheme = "https://"
	}
	var encoded []byte
	if body != nil {
		encoded, _ = json.Marshal(body) // the bodies are maps of plain values
	}
	request, err := http.NewRequestWithContext(ctx, method, scheme+o.config.Address+path, bytes.NewReader(encoded))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/json")
	if o.config.User != "" {
		request.SetBasicAuth(o.config.User, o.config.Password)
	}
	if err := o.exchange(request, into); err != nil {
		return fmt.Errorf("%s %s: %w", method, request.URL.Path, err)
	}
	return nil
}

func (o *opensearch) exchange(request *http.Request, into any) error {
	answer, err := o.client.Do(request)
	if err != nil {
		return errors.Unwrap(err) // the *url.Error would repeat the long query
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswer))
	if err != nil {
		return err
	}
	if answer.StatusCode == http.StatusOK {
		return json.Unmarshal(text, into)
	}
	var problem struct{ Error struct{ Type string } }
	_ = json.Unmarshal(text, &problem) // the security plugin answers with plain text
	refused := &refusal{answer.StatusCode, problem.Error.Type, answer.StatusCode == http.StatusServiceUnavailable && uninitialized.Match(text)}
	return refused.explained()
}
