// Package transport builds all of the product's HTTP servers and clients. It gives them timeouts, limits on memory and connections,
// and fault injection in test builds. It also authenticates peers by their certificates.
package transport

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/hashicorp/go-hclog"
	"golang.org/x/sync/semaphore"
)

// ServerConfig holds a server's handler and limits. A limit of 0 selects the default below.
type ServerConfig struct {
	Handler http.Handler
	// Guard, if set, checks each request before Handler gets it.
	Guard *Guard
	// MaxBody is the maximum size of a request body. Reading beyond it returns an *http.MaxBytesError. All requests share a memory
	// budget of largeBodies times MaxBody, and wait if it is used up.
	MaxBody int64
	// MaxConnections limits the number of open connections. At the limit, a new connection evicts the connection that has been idle
	// the longest. If none is idle, the new connection waits.
	MaxConnections int
	// HeaderTimeout and BodyTimeout limit how long a client may take to send a request's header and body.
	HeaderTimeout, BodyTimeout time.Duration
	// WriteTimeout limits how long a client may take to read one chunk of a response. A chunk contains at most maxWrite bytes.
	// The response as a whole has no time limit.
	WriteTimeout time.Duration
	// IdleTimeout is how long a connection is kept between two requests.
	IdleTimeout time.Duration
	// DrainTimeout is how long requests may take to end once Serve is asked to stop.
	DrainTimeout time.Duration
	// TLS holds the server's certificate and the roots for verifying clients. If it is nil, the server uses plain HTTP. The minimum
	// version is TLS 1.3, or TLS 1.2 if ForPeople is set.
	TLS       *Credentials
	ForPeople bool
	Log       hclog.Logger
}

const (
	defaultMaxBody        = 4 << 20
	defaultMaxConnections = 4096
	defaultTimeout        = 30 * time.Second
	defaultHeaderTimeout  = 10 * time.Second
	defaultIdleTimeout    = 2 * time.Minute
	defaultDrainTimeout   = 3 * time.Second

	// maxHeader limits the header size of requests and responses. maxWrite is the size of the chunks that WriteTimeout applies to.
	maxHeader = 64 << 10
	maxWrite  = 64 << 10
)

// Server answers HTTP requests.
type Server struct {
	config  ServerConfig
	handler http.Handler
	room    *semaphore.Weighted // the memory budget for all request bodies, in bytes
}

// NewServer makes a server; it starts nothing.
func NewServer(config ServerConfig) *Server {
	if config.MaxBody == 0 {
		config.MaxBody = defaultMaxBody
	}
	if config.MaxConnections == 0 {
		config.MaxConnections = defaultMaxConnections
	}
	for timeout, value := range map[*time.Duration]time.Duration{
		&config.HeaderTimeout: defaultHeaderTimeout, &config.BodyTimeout: defaultTimeout, &config.WriteTimeout: defaultTimeout,
		&config.IdleTimeout: defaultIdleTimeout, &config.DrainTimeout: defaultDrainTimeout,
	} {
		if *timeout == 0 {
			*timeout = value
		}
	}
	if config.Log == nil {
		config.Log = hclog.NewNullLogger()
	}
	if config.Guard != nil {
		config.Handler = config.Guard.Handler(config.Handler)
	}
	s := &Server{config: config, room: semaphore.NewWeighted(largeBodies * config.MaxBody)}
	s.handler = http.HandlerFunc(s.serve)
	return s
}

// Handler returns the configured handler, wrapped with the server's limits and peer authentication. It is for tests that run their
// own server.
func (s *Server) Handler() http.Handler { return s.handler }

// Serve serves on listener until ctx ends or the listener fails, and then closes the listener. When ctx ends, Serve cancels the
// requests' contexts, waits up to DrainTimeout for their responses, and returns nil.
//
// A caller may close the listener early to stop new connections. Serve then keeps serving the existing connections until ctx ends.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	bounded := newBoundedListener(listener, s.config.MaxConnections)
	if s.config.TLS != nil {
		bounded.handshakes = newHandshakes()
	}
	errorLog := newServerLog(s.config.Log)
	defer errorLog.close()
	requests, endUpgraded := withUpgrades(ctx)
	defer endUpgraded()
	server := &http.Server{
		Handler: s.handler, ReadHeaderTimeout: s.config.HeaderTimeout, IdleTimeout: s.config.IdleTimeout, MaxHeaderBytes: maxHeader,
		BaseContext: func(net.Listener) context.Context { return requests },
		ConnState:   bounded.observe,
		ErrorLog:    errorLog.logger(),
	}
	accepted := net.Listener(bounded)
	if s.config.TLS != nil {
		minVersion := uint16(tls.VersionTLS13)
		if s.config.ForPeople {
			minVersion = tls.VersionTLS12
		}
		accepted = s.config.TLS.listen(bounded, minVersion)
		server.ConnContext = withClientConn
		server.ConnState = func(conn net.Conn, state http.ConnState) {
			bounded.observe(conn, state)
			if state == http.StateClosed {
				s.config.TLS.noteExpired(conn)
			}
		}
	}
	served := make(chan error, 1)
	go func() { served <- server.Serve(accepted) }()
	var err error
	select {
	case <-ctx.Done():
	case err = <-served:
		served <- err
		if errors.Is(err, net.ErrClosed) {
			<-ctx.Done()
		}
	}
	draining, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.config.DrainTimeout)
	defer cancel()
	if server.Shutdown(draining) != nil {
		_ = server.Close()
	}
	err = <-served
	if ctx.Err() != nil || errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve on %s: %w", listener.Addr(), err)
}

func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	out := &responseWriter{ResponseWriter: w, control: http.NewResponseController(w), timeout: s.config.WriteTimeout}
	if s.config.TLS != nil {
		r = r.WithContext(s.config.TLS.withPeer(r.Context(), w))
	}
	if r.Body != nil && r.Body != http.NoBody {
		// Extend the write deadline, because reading the body may send "100 Continue".
		out.extend()
		received := newBody(r, out.control, &s.config, s.room)
		defer received.release()
		r.Body = http.MaxBytesReader(w, received, s.config.MaxBody)
	}
	s.config.Handler.ServeHTTP(out, r)
	// Extend the write deadline, because buffered data is flushed after the handler returns.
	out.extend()
}

// responseWriter gives each chunk of a response its own write deadline.
type responseWriter struct {
	http.ResponseWriter
	control  *http.ResponseController
	timeout  time.Duration
	hijacked bool
}

func (w *responseWriter) extend() {
	if !w.hijacked {
		_ = w.control.SetWriteDeadline(time.Now().Add(w.timeout))
	}
}

// Hijack is called by http.ResponseController. After it succeeds, this writer sets no more deadlines on the connection.
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, buffered, err := w.control.Hijack()
	w.hijacked = err == nil
	return conn, buffered, err
}

func (w *responseWriter) Write(p []byte) (int, error) {
	written := 0
	for {
		part := p[written:min(len(p), written+maxWrite)]
		w.extend()
		n, err := w.ResponseWriter.Write(part)
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// FlushError is called by http.ResponseController.
func (w *responseWriter) FlushError() error {
	w.extend()
	return w.control.Flush()
}

// Unwrap is called by http.ResponseController.
func (w *responseWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
