package transport

import (
	"container/list"
	"net/http"
	"sync"
	"time"
)

// keptServers chooses the servers to which idle connections are kept. Once it is full, the existing servers keep their slots. LRU
// eviction would fail when a large cluster is polled in turn, because each connection would be closed before its next use.
type keptServers struct {
	most int
	idle time.Duration // the idle timeout of a connection

	mu     sync.Mutex
	used   map[string]*list.Element
	latest list.List // list of keptServer, most recently used first
}

type keptServer struct {
	name string
	at   time.Time
}

func newKeptServers(most int, idle time.Duration) *keptServers {
	return &keptServers{most: most, idle: idle, used: map[string]*list.Element{}}
}

// keep reports whether to keep the connection to server open after a request.
func (k *keptServers) keep(server string, now time.Time) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if element := k.used[server]; element != nil {
		element.Value = keptServer{server, now}
		k.latest.MoveToFront(element)
		return true
	}
	if len(k.used) >= k.most {
		last := k.latest.Back()
		if unused := last.Value.(keptServer); now.Sub(unused.at) < k.idle {
			return false
		}
		delete(k.used, k.latest.Remove(last).(keptServer).name)
	}
	k.used[server] = k.latest.PushFront(keptServer{server, now})
	return true
}

// keeping is a transport that adds "Connection: close" to requests for servers that have no slot in keptServers.
type keeping struct {
	*http.Transport
	servers *keptServers // nil if connections to all servers are kept
}

func (k keeping) RoundTrip(r *http.Request) (*http.Response, error) {
	if k.servers != nil && !k.servers.keep(r.URL.Host, time.Now()) {
		once := *r
		once.Close = true
		r = &once
	}
	return k.Transport.RoundTrip(r)
}
