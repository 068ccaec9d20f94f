package api

import (
	"context"
	"net/http"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"

	"github.com/replicante-io/playbooks/internal/api/auth"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/internal/web"
	"github.com/replicante-io/playbooks/record"
)

// maxSmallBody is the maximum size of a request body from a node or an unauthenticated caller. A body this small does not count
// against the server's shared memory budget, so these requests cannot starve others.
const maxSmallBody = 12 << 10

// uploadTypes are the media types of an upload.
var uploadTypes = []string{transport.MediaTypeJSON, "application/yaml", "application/x-yaml", "text/yaml", "text/x-yaml", "multipart/form-data"}

// Guard returns the guard for the HTTP server that serves New's handler. The guard rejects requests that a foreign web site could
// make a browser send, such as those with an unknown host name or media type. The argument lists the server's host names.
func Guard(names []string) *transport.Guard {
	return &transport.Guard{
		Names: names,
		MediaTypes: func(r *http.Request) []string {
			if isUpload(r) {
				return uploadTypes
			}
			if r.URL.Path == auth.ConfirmPath {
				return []string{"application/x-www-form-urlencoded"}
			}
			return uploadTypes[:1]
		},
		Refuse: func(w http.ResponseWriter, refusal transport.Refusal) {
			problem.New(refusal.Status, refusal.Code, refusal.Message).Write(w)
		},
	}
}

// isUpload reports whether a request sends documents.
func isUpload(r *http.Request) bool {
	path := strings.TrimSuffix(r.URL.Path, "/consequence")
	return path == "/api/v1/apply" || path == "/api/v1/validate" || path == "/api/v1/diff"
}

// middleware wraps every request. It authenticates the caller, and turns a panic, an unknown path or a wrong method into a
// problem+json response.
func (s *server) middleware(mux *http.ServeMux) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		out := &startedWriter{ResponseWriter: w}
		defer func() {
			reason := recover()
			if reason == nil {
				return
			}
			if reason == http.ErrAbortHandler {
				panic(reason)
			}
			s.Log.Error("request panicked", "method", r.Method, "path", r.URL.Path, "panic", reason,
				"stack", string(debug.Stack()))
			if out.started {
				panic(http.ErrAbortHandler)
			}
			problem.New(http.StatusInternalServerError, problem.CodeInternal, "internal error: see the log of this replicore process").Write(w)
		}()
		s.Log.Trace("request", "method", r.Method, "path", r.URL.Path)
		// By default, browsers must not cache a response, show it in a frame, or run scripts in it. Handlers may override these
		// headers.
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
		w.Header().Set(version.Header, strconv.Itoa(version.Release))
		handler, pattern := mux.Handler(r)
		if isPage(r, pattern != "") {
			s.files.ServeHTTP(out, r)
			return
		}
		r, failure := s.gate.Admit(r)
		if failure != nil {
			s.browser.Refuse(w, r, failure)
			return
		}
		if caller := auth.CallerOf(r.Context()); caller.Kind == "" || caller.Kind == record.CallerNode {
			r.Body = http.MaxBytesReader(w, r.Body, maxSmallBody)
		}
		if failure := refuseTooOld(r); failure != nil {
			failure.Write(w)
			return
		}
		if pattern == "" {
			notServed(handler, out, r)
			return
		}
		mux.ServeHTTP(out, r)
	})
}

// refuseTooOld refuses a request of one of our programs that is too old. Such a program may still renew and release its hold, and a node
// may renew its certificate, so that it stays visible.
func refuseTooOld(r *http.Request) *problem.Failure {
	text, ours := strings.CutPrefix(r.UserAgent(), "replictl/")
	announced, _ := strconv.Atoi(r.Header.Get(version.Header))
	if !ours || !version.TooOld(announced, text) || auth.CallerOf(r.Context()).Kind == record.CallerNode || keepsHold(r) {
		return nil
	}
	return problem.New(http.StatusBadRequest, problem.CodeTooOld, "this program ("+record.CleanText(text, 64)+") is too old for the control plane: upgrade it")
}

var (
	holdPath   = regexp.MustCompile(`^/api/v1/clusters/[^/]+/nodes/[^/]+/(release|hold/[^/]+)$`)
	lookupPath = regexp.MustCompile(`^/api/v1/clusters(/[^/]+/nodes/[^/]+)?$`)
)

// keepsHold reports whether a request renews or releases a hold, or looks its node up, as replictl does before a release.
func keepsHold(r *http.Request) bool {
	return holdPath.MatchString(r.URL.Path) || r.Method == http.MethodGet && lookupPath.MatchString(r.URL.Path)
}

// notServed answers a request that matches no pattern. The given handler is the mux's fallback, which would answer in plain text.
func notServed(handler http.Handler, w http.ResponseWriter, r *http.Request) {
	answer := &problem.Recorder{Headers: http.Header{}}
	handler.ServeHTTP(answer, r)
	if allow := answer.Headers.Get("Allow"); answer.Status == http.StatusMethodNotAllowed {
		w.Header().Set("Allow", allow)
		if r.Method == http.MethodOptions {
			w.Header().Set("Allow", allow+", OPTIONS")
			w.WriteHeader(http.StatusNoContent)
			return
		}
		problem.New(http.StatusMethodNotAllowed, problem.CodeMethodNotAllowed,
			"method "+r.Method+" is not allowed for "+r.URL.Path+"; allowed: "+allow).Write(w)
		return
	}
	detail := "there is no " + r.URL.Path
	if !strings.HasPrefix(r.URL.Path, "/api/v1/") {
		detail += ": the API is under /api/v1 and described by /openapi.json"
	}
	problem.New(http.StatusNotFound, problem.CodeNoSuchPath, detail).Write(w)
}

// startedWriter records whether the handler has started to write the response.
type startedWriter struct {
	http.ResponseWriter
	started bool
}

func (w *startedWriter) WriteHeader(status int) {
	w.started = true
	w.ResponseWriter.WriteHeader(status)
}

func (w *startedWriter) Write(body []byte) (int, error) {
	w.started = true
	return w.ResponseWriter.Write(body)
}

// Unwrap is for http.ResponseController.
func (w *startedWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// isPage reports whether a request is for the web page or one of its static files, which are the same for all users. A request for
// HTML at an unknown path also gets the page, because only the page knows its client-side routes.
func isPage(r *http.Request, served bool) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	return r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, web.AssetPath) ||
		!served && !strings.HasPrefix(r.URL.Path, "/api/") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// boundReads is middleware that limits concurrent reads. A read holds its slot until the response is sent. A stream releases its
// slot as soon as streaming begins.
func (s *server) boundReads(ctx huma.Context, next func(huma.Context)) {
	_, w := humago.Unwrap(ctx)
	if isStream(ctx) {
		entered, leave, failure := s.streams.Enter(ctx.Context())
		if failure != nil {
			failure.Write(w)
			return
		}
		defer leave()
		ctx = huma.WithContext(ctx, entered)
	}
	waiting, cancel := context.WithTimeout(ctx.Context(), limit.ReadTimeout)
	defer cancel()
	answer := s.reads.Take(waiting, http.NewResponseController(w))
	if answer == nil {
		problem.ErrBusy.Write(w)
		return
	}
	leave := sync.OnceFunc(func() { s.reads.Leave(answer) })
	defer leave()
	next(huma.WithValue(ctx, leaveKey{}, leave))
}

// leaveKey is the context key of a func() that releases the read's slot early.
type leaveKey struct{}

// minCompressed is the minimum size of a response that gets compressed. A smaller response fits into one packet anyway.
const minCompressed = 1024

// compressed gzips a handler's JSON responses for clients that accept gzip.
//
// The length of a compressed response can leak a secret (BREACH). The attack needs a secret in the response, and another site must
// be able to make the browser repeat the request. Neither is the case here. JSON responses contain no secrets, not even token
// hashes. Cross-site requests carry no session, because the cookie is SameSite. HTML pages may contain login secrets, and are not
// compressed.
var compressed = func() func(http.Handler) http.HandlerFunc {
	wrap, err := gzhttp.NewWrapper(gzhttp.MinSize(minCompressed), gzhttp.CompressionLevel(gzip.BestSpeed), gzhttp.EnableZstd(false),
		gzhttp.ContentTypes([]string{transport.MediaTypeJSON, "application/openapi+json", "application/schema+json"}), gzhttp.SuffixETag(compressedTag))
	if err != nil {
		panic(err) // the options are constants, so this is a bug
	}
	return wrap
}()

// compressedTag is appended to the ETag of a compressed response, because its bytes differ from the uncompressed response.
const compressedTag = "-gzip"

// compressAnswers is middleware that compresses responses. It skips streams, whose messages must not be buffered.
func compressAnswers(ctx huma.Context, next func(huma.Context)) {
	if isStream(ctx) {
		next(ctx)
		return
	}
	r, w := humago.Unwrap(ctx)
	compressed(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		next(humago.NewContext(ctx.Operation(), r, w))
	})).ServeHTTP(w, r)
}
