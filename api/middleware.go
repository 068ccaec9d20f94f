package api

import (
	"context"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
	"github.com/klauspost/compress/gzhttp"
	"github.com/klauspost/compress/gzip"

	"github.com/replicante-io/playbooks/api/internal/auth"
	"github.com/replicante-io/playbooks/api/internal/limit"
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/web"
)

// maxSmallBody bounds the bodies of nodes and of callers without a login. The server reads a body of this size without taking from its shared
// budget, so these requests cannot crowd out others.
const maxSmallBody = 12 << 10

// uploadTypes are the media types of an upload.
var uploadTypes = []string{transport.MediaTypeJSON, "application/yaml", "application/x-yaml", "text/yaml", "text/x-yaml", "multipart/form-data"}

// Guard returns the guard for the server around New's handler. It refuses what the API does not take from browsers and strangers. names are
// the host names of the server.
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

// middleware wraps every request. It identifies the caller, and answers a panic, an unknown path or a wrong method with a problem.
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
			problem.New(http.StatusInternalServerError, problem.CodeInternal, "internal error: see the log of this replica").Write(w)
		}()
		s.Log.Trace("request", "method", r.Method, "path", r.URL.Path)
		// By default an answer is not cached. A browser must not frame it, or run anything in it. Handlers may override this.
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
		w.Header().Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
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
		if pattern == "" {
			notServed(handler, out, r)
			return
		}
		mux.ServeHTTP(out, r)
	})
}

// notServed answers a request that matches no pattern. handler is the mux's fallback, which would answer in plain text.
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

// startedWriter records whether an answer has been started.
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

// isPage reports whether a request is for the web page or one of its files, which are the same for everybody. Only the page knows which paths
// have a screen.
func isPage(r *http.Request, served bool) bool {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		return false
	}
	return r.URL.Path == "/" || strings.HasPrefix(r.URL.Path, web.AssetPath) ||
		!served && !strings.HasPrefix(r.URL.Path, "/api/") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// boundReads is the middleware of reads. A read keeps its place until its answer is sent; a stream keeps it until it begins.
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

// leaveKey holds a func() in the context of a read. Calling it gives up the read's place early.
type leaveKey struct{}

// minCompressed is the smallest answer that is compressed. A smaller one fits into one packet anyway.
const minCompressed = 1024

// compressed compresses the JSON of a handler for clients that accept it.
//
// The length of a compressed answer can leak a secret (BREACH). That needs a secret in the answer, and a browser that another site can make
// repeat the request. Neither applies here. JSON answers have no secrets, not even the hashes of tokens. Requests from other sites carry no
// session, because its cookie is SameSite. HTML pages may have secrets of the login, and are not compressed.
var compressed = func() func(http.Handler) http.HandlerFunc {
	wrap, err := gzhttp.NewWrapper(gzhttp.MinSize(minCompressed), gzhttp.CompressionLevel(gzip.BestSpeed), gzhttp.EnableZstd(false),
		gzhttp.ContentTypes([]string{transport.MediaTypeJSON, "application/openapi+json", "application/schema+json"}), gzhttp.SuffixETag(compressedTag))
	if err != nil {
		panic(err) // the options are constants, so this is a bug
	}
	return wrap
}()

// compressedTag ends the ETag of a compressed answer, because its bytes differ.
const compressedTag = "-gzip"

// compressAnswers is the middleware of all operations. It skips streams, whose messages must be sent at once.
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
