package transport

import (
	"fmt"
	"mime"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Guard protects against requests that a malicious web page makes an operator's browser send. It rejects unknown host names (DNS
// rebinding), cross-origin requests, and content types that a page can send without a CORS preflight.
type Guard struct {
	// Names lists the server's host names and addresses. For a URL or a host:port, only the host counts. Loopback names are always
	// allowed. On connections that do not arrive on loopback, any IP address is allowed too, because only names can be rebound.
	Names []string
	// MediaTypes returns the allowed content types of a request. If it is nil, only application/json is allowed. A request with an
	// empty body needs no content type, unless NeedsType says so.
	MediaTypes func(*http.Request) []string
	// NeedsType reports whether a request needs a content type even with an empty body. It may be nil.
	NeedsType func(*http.Request) bool
	// Refuse writes the response to a rejected request.
	Refuse func(http.ResponseWriter, Refusal)
}

// Refusal is why a guard refuses a request.
type Refusal struct {
	Status        int
	Code, Message string
}

// MediaTypeJSON is the content type of JSON.
const MediaTypeJSON = "application/json"

// Handler wraps handler with the guard's checks.
func (g Guard) Handler(handler http.Handler) http.Handler {
	names := map[string]bool{}
	for _, name := range g.Names {
		names[hostOf(name)] = true
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if refusal := g.check(r, names); refusal != nil {
			g.Refuse(w, *refusal)
			return
		}
		handler.ServeHTTP(w, r)
	})
}

func (g Guard) check(r *http.Request, names map[string]bool) *Refusal {
	if host := hostOf(r.Host); host != "" && !names[host] && !isLoopbackName(host) && !(net.ParseIP(host) != nil && !throughLoopback(r)) {
		return &Refusal{http.StatusForbidden, "foreign_host", fmt.Sprintf(
			"host %q is not a name of this server: call it by its address or by the name that it advertises, or add the name to api.hosts", host)}
	}
	if isForeignOrigin(r) {
		return &Refusal{http.StatusForbidden, "cross_origin", "the request comes from a web page of another origin, which may not call this server"}
	}
	return g.checkBody(r)
}

func (g Guard) checkBody(r *http.Request) *Refusal {
	empty := r.ContentLength == 0
	if empty && (g.NeedsType == nil || !g.NeedsType(r)) {
		return nil
	}
	allowed := []string{MediaTypeJSON}
	if g.MediaTypes != nil {
		allowed = g.MediaTypes(r)
	}
	given := r.Header.Get("Content-Type")
	if media, _, err := mime.ParseMediaType(given); err == nil && slices.Contains(allowed, media) {
		return nil
	}
	what := fmt.Sprintf("the body of type %q is not accepted", given)
	if given == "" {
		what = "the request does not say of which type its body is"
	}
	return &Refusal{http.StatusUnsupportedMediaType, "unsupported_media_type",
		what + ": send Content-Type: " + strings.Join(allowed, " or ")}
}

// hostOf returns the lower-case host from a URL, a host:port or a bare host.
func hostOf(text string) string {
	if strings.Contains(text, "://") {
		parsed, err := url.Parse(text)
		if err != nil {
			return ""
		}
		text = parsed.Host
	}
	host, _, err := net.SplitHostPort(text)
	if err != nil {
		host = strings.TrimSuffix(strings.TrimPrefix(text, "["), "]")
	}
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

func isLoopbackName(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && (ip.IsLoopback() || ip.IsUnspecified())
}

// throughLoopback reports whether a request arrived on a loopback address.
func throughLoopback(r *http.Request) bool {
	address, _ := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	tcp, ok := address.(*net.TCPAddr)
	return !ok || tcp.IP.IsLoopback()
}

// isForeignOrigin reports whether a browser sent the request for a page of another origin. Following a link (GET or HEAD) does not count.
// See https://www.w3.org/TR/fetch-metadata/.
func isForeignOrigin(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "":
		origin := r.Header.Get("Origin")
		if origin == "" {
			return false // not a browser, or a GET from an old browser
		}
		parsed, err := url.Parse(origin)
		return err != nil || !strings.EqualFold(parsed.Host, r.Host)
	}
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	return !reads || r.Header.Get("Sec-Fetch-Mode") != "navigate"
}
