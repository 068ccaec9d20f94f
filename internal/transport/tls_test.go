package transport_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/tests/transporttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// whoCalls answers with the peer, and whether the connection has TLS and resumed a session.
var whoCalls = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	peer, ok := transport.PeerOf(r.Context())
	name := "nobody"
	if ok {
		name = peer.URI().Path
	}
	_, _ = fmt.Fprintf(w, "%s from %s", name, r.RemoteAddr)
	if r.TLS != nil && r.TLS.DidResume {
		_, _ = io.WriteString(w, " resumed")
	}
})

// listen serves whoCalls with credentials until the test ends. It returns host and port.
func listen(t testing.TB, config transport.ServerConfig) string {
	t.Helper()
	address, _ := listenAt(t, "127.0.0.1:0", config)
	return address
}

// listenAt serves at the given address until stop is called.
func listenAt(t testing.TB, address string, config transport.ServerConfig) (_ string, stop func()) {
	t.Helper()
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	if config.Handler == nil {
		config.Handler = whoCalls
	}
	config.DrainTimeout = time.Millisecond
	ctx, cancel := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- transport.NewServer(config).Serve(ctx, listener) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(stop)
	return listener.Addr().String(), stop
}

func clientOf(t testing.TB, config transport.ClientConfig) *http.Client {
	client := transport.NewClient(config)
	t.Cleanup(client.CloseIdleConnections)
	return client
}

// ask returns the answer to a request, or the error.
func ask(ctx context.Context, client *http.Client, url string) string {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err.Error()
	}
	response, err := client.Do(request)
	if err != nil {
		return err.Error()
	}
	defer func() { _ = response.Body.Close() }()
	content, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(content)
}

func trusting(f transport.TLSFiles) transport.TLSFiles {
	f.Self = func(transport.Peer) error { return nil }
	return f
}

func credentials(t *testing.T, files transport.TLSFiles) *transport.Credentials {
	t.Helper()
	made, err := transport.NewCredentials(files, nil)
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestARequestReachesOnlyThePeerThatItIsFor(t *testing.T) {
	prod, other := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "other")
	core := prod.Credentials(t, prod.Controller("core-1"))
	node := prod.Node("orders", "redis-1")
	sameRoot := *prod
	sameRoot.Name = "staging"
	expectNode := func(ctx context.Context) context.Context { return transport.ExpectNode(ctx, "orders", "redis-1") }

	for name, c := range map[string]struct {
		server *transport.Credentials // nil for a server without TLS
		expect func(context.Context) context.Context
		want   string
	}{
		"the node":                               {prod.Credentials(t, node), expectNode, "/controller/core-1 from "},
		"another node":                           {prod.Credentials(t, prod.Node("orders", "redis-2")), expectNode, "node redis-2 of cluster orders of prod answers, and not node redis-1 of cluster orders of prod"},
		"a node of that name of another cluster": {prod.Credentials(t, prod.Node("users", "redis-1")), expectNode, "node redis-1 of cluster users of prod answers"},
		"a replica in the place of the node":     {prod.Credentials(t, prod.Controller("redis-1")), expectNode, "replicore process redis-1 of prod answers"},
		"that node of another authority":         {other.Credentials(t, other.Node("orders", "redis-1")), expectNode, "not signed by a root that is trusted here"},
		"that node of another installation":      {sameRoot.Credentials(t, sameRoot.Node("orders", "redis-1")), expectNode, "belongs to another installation"},
		"a server without TLS":                   {nil, expectNode, "the server does not speak TLS"},
		"a replica":                              {prod.Credentials(t, prod.Controller("core-2")), transport.ExpectController, "/controller/core-1 from "},
		"a node in the place of a replica":       {prod.Credentials(t, node), transport.ExpectController, "answered instead of a"},
		"nobody in particular":                   {prod.Credentials(t, node), func(ctx context.Context) context.Context { return ctx }, "the request does not name its target replicore process or agent"},
	} {
		address := listen(t, transport.ServerConfig{TLS: c.server})
		client := clientOf(t, transport.ClientConfig{TLS: core})
		for _, scheme := range []string{"https://", "http://"} { // TLS does not depend on the URL's scheme
			if got := ask(c.expect(t.Context()), client, scheme+address); !strings.Contains(got, c.want) {
				t.Errorf("%s at %s: %q, want %q", name, scheme, got, c.want)
			}
		}
	}
}

func TestAnExpiredCertificateProvesNothing(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	expired := prod.Files(t, t.TempDir(), prod.Node("orders", "redis-1"), func(c *x509.Certificate) {
		c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
	})
	pair, err := tls.LoadX509KeyPair(expired.CertFile, expired.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(whoCalls)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.StartTLS()
	defer server.Close()
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1"))})
	if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, server.URL); !strings.Contains(got, "the server's certificate expired at") {
		t.Errorf("of a server: %q", got)
	}
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1"))})
	people := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{pair}}}
	if got := ask(t.Context(), &http.Client{Transport: people}, "https://"+address); !strings.Contains(got, "expired certificate") {
		t.Errorf("of a client: %q", got)
	}
}

func TestAConnectionEndsWhenTheCertificateOfItsServerExpires(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	files := prod.Files(t, t.TempDir(), prod.Node("orders", "redis-1"), func(c *x509.Certificate) { c.NotAfter = time.Now().Add(4 * time.Second) })
	address := listen(t, transport.ServerConfig{TLS: credentials(t, trusting(files))})
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 1})
	ctx := transport.ExpectNode(t.Context(), "orders", "redis-1")
	got := ask(ctx, client, "https://"+address)
	if !strings.Contains(got, "/controller/core-1") {
		t.Fatal(got)
	}
	wait.ForText(t, "the server's certificate expired at", func() string { return ask(ctx, client, "https://"+address) })
}

func TestAServerKnowsItsClientsByTheirCertificates(t *testing.T) {
	prod, other := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "other")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1"))})
	sameRoot := *prod
	sameRoot.Name = "staging"
	for name, c := range map[string]struct {
		files transport.TLSFiles
		want  string
	}{
		"a replica":                          {prod.Files(t, t.TempDir(), prod.Controller("core-1")), "/controller/core-1"},
		"a node":                             {prod.Files(t, t.TempDir(), prod.Node("orders", "redis-2")), "/node/orders/redis-2"},
		"a replica of another installation":  {sameRoot.Files(t, t.TempDir(), sameRoot.Controller("core-1")), "nobody"},
		"a certificate that names no peer":   {prod.Files(t, t.TempDir(), transport.Peer{}), "nobody"},
		"a certificate of another authority": {other.Files(t, t.TempDir(), other.Controller("core-1")), "the server refuses the connection with TLS: unknown certificate authority"},
		"a certificate that is not for this": {prod.Files(t, t.TempDir(), prod.Controller("core-1"), func(c *x509.Certificate) {
			c.ExtKeyUsage = []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}
		}), "the server refuses the connection with TLS: bad certificate"},
		"no certificate": {transport.TLSFiles{}, "nobody"},
	} {
		c.files.CAFile = prod.Files(t, t.TempDir(), transport.Peer{}).CAFile
		client := clientOf(t, transport.ClientConfig{TLS: credentials(t, c.files), ForPeople: true})
		for range 2 { // the second request reuses the connection
			if got := ask(t.Context(), client, "https://"+address); !strings.Contains(got, c.want) {
				t.Errorf("%s: %q, want %q", name, got, c.want)
			}
		}
	}
}

func TestAConnectionIsKeptForTheRequestsToOnePeer(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1"))})
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 8})
	first := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address)
	if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-2"), client, "https://"+address); !strings.Contains(got, "redis-1 of cluster orders of prod answers") {
		t.Errorf("a request for another node at the same address: %q", got)
	}
	if again := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address); again != first {
		t.Errorf("%q, then %q", first, again)
	}
}

func TestSessionsResume(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1"))})
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), NewConnections: true})
	ctx := transport.ExpectNode(t.Context(), "orders", "redis-1")
	if got := ask(ctx, client, "https://"+address); strings.Contains(got, "resumed") {
		t.Errorf("the first: %q", got)
	}
	if got := ask(ctx, client, "https://"+address); !strings.Contains(got, "/controller/core-1 from ") || !strings.Contains(got, "resumed") {
		t.Errorf("the second: %q", got)
	}
	if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-2"), client, "https://"+address); !strings.Contains(got, "answers, and not") {
		t.Errorf("for another node: %q", got)
	}
}

// TestOnlyAResumedSessionGetsItsKeysByTheCheapMethod exists because P-256 is not quantum-safe without the secret of an earlier session.
func TestOnlyAResumedSessionGetsItsKeysByTheCheapMethod(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	config := transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1")), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, "%s, resumed: %t", r.TLS.CurveID, r.TLS.DidResume)
	})}
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), NewConnections: true})
	address := "127.0.0.1:0"
	for range 2 { // the second server does not know the sessions of the first
		listening, stop := listenAt(t, address, config)
		address = listening
		for _, want := range []string{"X25519MLKEM768, resumed: false", "CurveP256, resumed: true"} {
			if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address); got != want {
				t.Errorf("%q, want %q", got, want)
			}
		}
		stop()
	}
}

func TestAServerThatRefusesTheCheapMethodIsReachedEachTime(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	files := prod.Files(t, t.TempDir(), prod.Node("orders", "redis-1"))
	pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(whoCalls)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, CurvePreferences: []tls.CurveID{tls.X25519}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), NewConnections: true})
	for range 3 {
		if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, server.URL); !strings.HasPrefix(got, "nobody from ") {
			t.Error(got)
		}
	}
}

func TestAnOptionalServerTakesBothAndAnOptionalClientFindsOut(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	optional := func(peer transport.Peer) *transport.Credentials {
		files := trusting(prod.Files(t, t.TempDir(), peer))
		files.Optional = true
		return credentials(t, files)
	}
	node, core := prod.Node("orders", "redis-1"), prod.Controller("core-1")
	clients := map[string]*transport.Credentials{"none": nil, "optional": optional(core), "needed": prod.Credentials(t, core)}
	for server, c := range map[string]struct {
		tls  *transport.Credentials
		want map[string]string // keyed by the client's TLS mode; the results for http:// and https://, separated by a bar
	}{
		"none":     {nil, map[string]string{"none": "nobody|the server does not speak TLS", "optional": "nobody|does not speak TLS", "needed": "does not speak TLS|does not speak TLS"}},
		"optional": {optional(node), map[string]string{"none": "nobody|not signed", "optional": "/controller/core-1|/controller/core-1", "needed": "/controller/core-1|/controller/core-1"}},
		"needed":   {prod.Credentials(t, node), map[string]string{"none": "HTTP request to an HTTPS server|not signed", "optional": "/controller/core-1|/controller/core-1", "needed": "/controller/core-1|/controller/core-1"}},
	} {
		address := listen(t, transport.ServerConfig{TLS: c.tls})
		for name, credentials := range clients {
			client := clientOf(t, transport.ClientConfig{TLS: credentials, DialTimeout: 5 * time.Second})
			plain, secured, _ := strings.Cut(c.want[name], "|")
			for scheme, want := range map[string]string{"http://": plain, "https://": secured} {
				for range 2 {
					if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, scheme+address); !strings.Contains(got, want) {
						t.Errorf("server %s, client %s, %s: %q, want %q", server, name, scheme, got, want)
					}
				}
			}
		}
	}
}

func TestAtTheBoundAnIdleConnectionWithTLSMakesRoom(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	for _, optional := range []bool{false, true} {
		files := trusting(prod.Files(t, t.TempDir(), prod.Node("orders", "redis-1")))
		files.Optional = optional
		address := listen(t, transport.ServerConfig{TLS: credentials(t, files), MaxConnections: 1})
		for i := range 3 {
			client := clientOf(t, transport.ClientConfig{TLS: prod.Credentials(t, prod.Controller("core-1")), IdlePerHost: 1, Timeout: 5 * time.Second})
			if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address); !strings.Contains(got, "core-1") {
				t.Errorf("optional: %v, client %d: %q", optional, i, got)
			}
		}
	}
}

func TestNewFilesAreUsedForNewRequests(t *testing.T) {
	before, after := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "prod")
	both := append(before.PEM(), after.PEM()...)
	write := func(name string, content []byte) {
		t.Helper()
		if err := os.WriteFile(name, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	serverFiles, clientFiles := t.TempDir(), t.TempDir()
	node, core := before.Node("orders", "redis-1"), before.Controller("core-1")
	server := credentials(t, trusting(before.Files(t, serverFiles, node)))
	client := credentials(t, trusting(before.Files(t, clientFiles, core)))
	address := listen(t, transport.ServerConfig{TLS: server})
	http := clientOf(t, transport.ClientConfig{TLS: client, IdlePerHost: 1})
	asked := func() string {
		return ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), http, "https://"+address)
	}

	first := asked()
	if again := asked(); !strings.Contains(first, "core-1") || again != first {
		t.Fatalf("%q, then %q", first, again)
	}
	write(serverFiles+"/cert.pem", []byte("half a file"))
	server.Reload()
	write(serverFiles+"/ca.pem", both)
	server.Reload()
	if again := asked(); again != first {
		t.Errorf("with files that cannot be used: %q, before %q", again, first)
	}

	for _, step := range []struct {
		what string
		do   func()
		want string
	}{
		{"the roots of both", func() {
			before.Files(t, serverFiles, node)
			write(serverFiles+"/ca.pem", both)
			write(clientFiles+"/ca.pem", both)
		}, "core-1"},
		{"a new certificate of the server", func() { after.Files(t, serverFiles, node); write(serverFiles+"/ca.pem", both) }, "core-1"},
		{"a new certificate of the client", func() { after.Files(t, clientFiles, core); write(clientFiles+"/ca.pem", both) }, "core-1"},
		{"the new root alone", func() { write(serverFiles+"/ca.pem", after.PEM()); write(clientFiles+"/ca.pem", after.PEM()) }, "core-1"},
	} {
		step.do()
		server.Reload()
		client.Reload()
		if got := asked(); !strings.Contains(got, step.want) {
			t.Errorf("%s: %q", step.what, got)
		}
	}
}

func TestAnOpenConnectionEndsWithTheRootThatVouchedForIt(t *testing.T) {
	before, after := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "prod")
	directory := t.TempDir()
	server := credentials(t, trusting(before.Files(t, directory, before.Node("orders", "redis-1"))))
	address := listen(t, transport.ServerConfig{TLS: server})
	client := clientOf(t, transport.ClientConfig{TLS: before.Credentials(t, before.Controller("core-1")), IdlePerHost: 1})
	asked := func() string {
		return ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address)
	}
	if got := asked(); !strings.Contains(got, "core-1") {
		t.Fatal(got)
	}
	after.Files(t, directory, after.Node("orders", "redis-1"))
	server.Reload()
	if got := asked(); !strings.Contains(got, "nobody") {
		t.Errorf("over the open connection: %q", got)
	}
	if got := asked(); !strings.Contains(got, "not signed by a root that is trusted here") {
		t.Errorf("after it: %q", got)
	}
}

func TestCredentialsSayWhatIsWrongWithTheirFiles(t *testing.T) {
	prod, other := transporttest.NewAuthority(t, "prod"), transporttest.NewAuthority(t, "prod")
	good := func() transport.TLSFiles { return prod.Files(t, t.TempDir(), prod.Controller("core-1")) }
	for want, files := range map[string]transport.TLSFiles{
		"no such file":                             {CAFile: "/no/such/file"},
		"has no certificate in PEM format":         {CAFile: good().KeyFile},
		"are not a valid certificate and key pair": {CertFile: good().CertFile, KeyFile: good().KeyFile, CAFile: good().CAFile},
		"does not identify a":                      trusting(prod.Files(t, t.TempDir(), transport.Peer{})),
		"peers that trust the roots": func() transport.TLSFiles {
			files := trusting(good())
			files.CAFile = other.Files(t, t.TempDir(), transport.Peer{}).CAFile
			return files
		}(),
		"expired at": trusting(prod.Files(t, t.TempDir(), prod.Controller("core-1"), func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		})),
	} {
		if _, err := transport.NewCredentials(files, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestFilesForTLSMayBeSavedAsWindowsToolsSaveThem(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	for _, saved := range []encoding.Encoding{unicode.UTF8BOM, unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.UseBOM)} {
		dir := t.TempDir()
		if err := ca.Create(dir, "prod"); err != nil {
			t.Fatal(err)
		}
		files := trusting(prod.Files(t, t.TempDir(), prod.Controller("core-1")))
		for _, name := range []string{files.CAFile, files.CertFile, files.KeyFile, filepath.Join(dir, ca.IssuingCertificate), filepath.Join(dir, ca.IssuingKey)} {
			text, err := os.ReadFile(name)
			if err == nil {
				text, err = saved.NewEncoder().Bytes(text)
			}
			if err = errors.Join(err, os.WriteFile(name, text, 0o600)); err != nil {
				t.Fatal(err)
			}
		}
		_, ofTransport := transport.NewCredentials(files, nil)
		_, ofDatastore := (&config.DatastoreTLS{CAFile: files.CAFile, CertFile: files.CertFile, KeyFile: files.KeyFile}).Load()
		_, ofAuthority := ca.LoadIssuing(dir)
		if err := errors.Join(ofTransport, ofDatastore, ofAuthority); err != nil {
			t.Errorf("%s: %v", saved, err)
		}
	}
}

func TestTheAgentOfAReplacedNodeIsNotCalledEvenOverAnOpenConnection(t *testing.T) {
	prod := transporttest.NewAuthority(t, "prod")
	address := listen(t, transport.ServerConfig{TLS: prod.Credentials(t, prod.Node("orders", "redis-1"))})
	own := prod.Credentials(t, prod.Controller("core-1"))
	client := clientOf(t, transport.ClientConfig{TLS: own, IdlePerHost: 8})
	for _, test := range []struct {
		replaced time.Time
		want     string
	}{
		{time.Time{}, "/controller/core-1 from "},
		{time.Now().Add(-30 * 24 * time.Hour), "/controller/core-1 from "},
		{time.Now().Add(time.Second), "the node was replaced at "},
	} {
		own.RefuseReplaced(func(string, string) time.Time { return test.replaced })
		if got := ask(transport.ExpectNode(t.Context(), "orders", "redis-1"), client, "https://"+address); !strings.Contains(got, test.want) {
			t.Errorf("replaced at %s: want %q; got %q", test.replaced, test.want, got)
		}
	}
}
