package transport

import (
	"container/list"
	"net/http"
	"sync"
	"time"
)

// keptServers are those to which a connection is kept after an answer. If more servers are asked in turn than connections may be kept, as for
// the facts of a large cluster, those that have one keep it: each would find its own closed if the one that was used longest ago had to go.
type keptServers struct {
	most int
	idle time.Duration // after which an unused connection is closed

	mu     sync.Mutex
	used   map[string]*list.Element
	latest list.List // of keptServer, the one that was used last first
}

type keptServer struct {
	name string
	at   time.Time
}

func newKeptServers(most int, idle time.Duration) *keptServers {
	return &keptServers{most: most, idle: idle, used: map[string]*list.Element{}}
}

// keep reports whether the connection of a request to a server is to be kept.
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

// keeping sends requests to servers to which no connection is kept with "Connection: close".
type keeping struct {
	*http.Transport
	servers *keptServers // nil: connections to all are kept
}

func (k keeping) RoundTrip(r *http.Request) (*http.Response, error) {
	if k.servers != nil && !k.servers.keep(r.URL.Host, time.Now()) {
		once := *r
		once.Close = true
		r = &once
	}
	return k.Transport.RoundTrip(r)
}
