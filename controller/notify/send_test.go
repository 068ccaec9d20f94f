package notify_test

import (
	"crypto/tls"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/controller/notify"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/porttest"
	"github.com/replicante-io/playbooks/tests/storetest"
	"github.com/replicante-io/playbooks/tests/transporttest"
	"github.com/replicante-io/playbooks/tests/wait"
)

// TestWhatAReceiverDoesIsExplainedWithoutItsURL sends through real connections.
func TestWhatAReceiverDoesIsExplainedWithoutItsURL(t *testing.T) {
	var elsewhere atomic.Int32
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { elsewhere.Add(1) }))
	defer other.Close()
	answers := func(answer http.HandlerFunc) string {
		server := httptest.NewServer(answer)
		t.Cleanup(server.Close)
		return server.URL
	}
	closed := porttest.Serve(t, nil)
	closed.Close()
	for name, test := range map[string]struct {
		url       string
		addresses []netip.Prefix
		want      string
	}{
		"a redirect": {url: answers(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, other.URL, http.StatusTemporaryRedirect)
		}),
			want: "it answers 307 Temporary Redirect; redirects are not followed"},
		"a refusal": {url: answers(func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "no hook "+r.URL.Path+" here", http.StatusForbidden)
		}),
			want: "it answers 403 Forbidden: no hook … here"},
		"a refusal that quotes the last part of the path": {url: answers(func(w http.ResponseWriter, r *http.Request) {
			http.Error(w, "unknown token "+r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:], http.StatusForbidden)
		}),
			want: "it answers 403 Forbidden: unknown token …"},
		"an endless answer": {url: answers(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(http.StatusBadRequest)
			for r.Context().Err() == nil {
				if _, err := w.Write([]byte(strings.Repeat("x", 1<<16))); err != nil {
					return
				}
			}
		}), want: "it answers 400 Bad Request"},
		"nobody":               {url: closed.URL, want: "connection refused"},
		"a foreign network":    {url: other.URL, addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, want: "its address … is not allowed: if it is right"},
		"a link-local address": {url: "http://169.254.169.254", want: "its address … is not allowed"},
		"the same in IPv6":     {url: "http://[::ffff:169.254.169.254]", want: "its address 169.254.169.254 is not allowed"},
		"no such name":         {url: "http://hook.invalid", want: "its name cannot be resolved"},
	} {
		t.Run(name, func(t *testing.T) {
			w := sendingTo(t, test.url+"/services/a-secret-token", func(_ *world, hook *notify.Hook) { hook.Addresses = test.addresses })
			reason := w.reason()
			if !strings.Contains(reason, test.want) || strings.Contains(reason+w.logs(), "secret") {
				t.Errorf("the reason is %q, and the log %s", reason, w.logs())
			}
		})
	}
	if n := elsewhere.Load(); n > 0 {
		t.Errorf("%d redirects were followed", n)
	}
}

// sendingTo returns a world that sends a finished run to a hook over real connections.
func sendingTo(t *testing.T, url string, change func(*world, *notify.Hook)) *world {
	t.Helper()
	w := &world{t: t, dir: t.TempDir(), store: storetest.NewMemory(), heads: map[string]record.Run{}}
	hook := notify.Hook{Name: "hook"}
	w.complete(&hook)
	w.file("hook.url", url)
	if change != nil {
		change(w, &hook)
	}
	var err error
	w.hooks, err = notify.New(notify.Config{Hooks: []notify.Hook{hook},
		Log: hclog.New(&hclog.LoggerOptions{Output: w, Level: hclog.Trace})})
	w.must(err)
	w.lead()
	t.Cleanup(w.kill)
	w.start("r")
	w.finish("r", record.RunDone)
	return w
}

// reason waits for the first delivery attempt. It returns why the attempt failed, or "" if it succeeded.
func (w *world) reason() (reason string) {
	wait.Until(w.t, "the hook has been tried", func() bool {
		d := w.delivery("r", "hook")
		if d != nil {
			reason = d.Reason
		}
		return d == nil || reason != ""
	})
	return reason
}

func TestMachinesInCloudsAreNotAskedForTheirCredentials(t *testing.T) {
	for address, want := range map[string]bool{
		"169.254.169.254": true, "::ffff:169.254.170.2": true, "64:ff9b::a9fe:a9fe": true, "64:ff9b:1::a9fe:a9fe": true, "fe80::1%eth0": true,
		"fd00:ec2::254": true, "fd00:ec2::23": true, "100.100.100.200": true,
		"10.1.2.3": false, "64:ff9b::a01:203": false, "fd12:3456::1": false,
	} {
		if refused := new(notify.Hook).Refuses(netip.MustParseAddr(address)); (refused != nil) != want {
			t.Errorf("%s: %v", address, refused)
		}
	}
}

func TestAnAnswerThatNeverEndsIsOne(t *testing.T) {
	t.Parallel()
	var taken atomic.Int32
	ended := make(chan struct{})
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, err := io.ReadAll(r.Body); err != nil {
			t.Error(err)
		}
		taken.Add(1)
		w.WriteHeader(http.StatusOK)
		_ = http.NewResponseController(w).Flush()
		select {
		case <-r.Context().Done():
		case <-ended:
		}
	}))
	t.Cleanup(server.Close)
	t.Cleanup(func() { close(ended) })
	if reason := sendingTo(t, server.URL, nil).reason(); reason != "" || taken.Load() != 1 {
		t.Errorf("%q: it was told %d times", reason, taken.Load())
	}
}

func TestNewRootsAreUsedWithoutARestart(t *testing.T) {
	t.Parallel()
	before, now := transporttest.NewAuthority(t, "before"), transporttest.NewAuthority(t, "now")
	files := now.Files(t, t.TempDir(), transport.Peer{})
	pair, err := tls.LoadX509KeyPair(files.CertFile, files.KeyFile)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	server.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	w := sendingTo(t, server.URL, func(w *world, hook *notify.Hook) { hook.CAFile = w.file("roots.pem", string(before.PEM())) })
	if reason := w.reason(); !strings.Contains(reason, "is not signed by a root that is trusted here") {
		t.Fatalf("with other roots: %q", reason)
	}
	w.file("roots.pem", string(before.PEM())+string(now.PEM()))
	w.must(w.notifier.Retry(t.Context(), "r", "hook", nil))
	if reason := w.reason(); reason != "" {
		t.Errorf("with the right root: %q", reason)
	}
}

func TestFilesThatCannotBeUsedAreReportedAtTheStart(t *testing.T) {
	w := &world{t: t, dir: t.TempDir()}
	missing, empty, url := w.dir+"/nosuch", w.file("empty", "\n"), w.file("url", "https://a.example/very-secret\n")
	for want, hook := range map[string]notify.Hook{
		"url_file: open " + missing:                                           {URLFile: missing},
		"has 0 lines; write exactly one line, with the URL":                   {URLFile: empty},
		"does not contain a valid URL; write a URL that begins with https://": {URLFile: w.file("word", "very-secret")},
		"secret_file: " + empty + ": the file has 0 lines":                    {URLFile: url, SecretFile: empty},
		"line 1 is not a valid secret; write whsec_":                          {URLFile: url, SecretFile: w.file("secret", "very-secret")},
		"exactly one line, with the integration key":                          {URLFile: url, SecretFile: empty, Format: notify.FormatPagerDuty},
		"line 2 is not a valid secret":                                        {URLFile: w.file("marked", "\ufeffhttps://a.example\r\n"), SecretFile: w.file("two", "\ufeffwhsec_"+strings.Repeat("A", 32)+"\r\nx")},
		"ca_file: open " + missing:                                            {URLFile: url, CAFile: missing},
	} {
		hook.Name = "chat"
		_, err := notify.New(notify.Config{Hooks: []notify.Hook{hook}, Log: hclog.NewNullLogger()})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "notify[0], hook chat: ") || strings.Contains(err.Error(), "very-secret") {
			t.Errorf("%v, and not %q", err, want)
		}
	}
}
