package driver

import (
	"sync"
	"time"
)

// idleFor is how long a Pool keeps an unused client. Without this limit, the clients of removed members would pile up.
const idleFor = 15 * time.Minute

// Pool keeps one client for each address. It is safe for concurrent use.
type Pool[C any] struct {
	Open  func(address string) C // creates a client without connecting
	Close func(C)

	mu      sync.Mutex // no other lock is taken while mu is held
	clients map[string]pooled[C]
}

type pooled[C any] struct {
	client C
	used   time.Time
}

// Get returns the client for an address.
func (p *Pool[C]) Get(address string) C {
	p.mu.Lock()
	defer p.mu.Unlock()
	kept, known := p.clients[address]
	if !known {
		kept.client = p.Open(address)
	}
	if p.clients == nil {
		p.clients = map[string]pooled[C]{}
	}
	p.clients[address] = pooled[C]{kept.client, time.Now()}
	p.closeIdle(idleFor)
	return kept.client
}

// CloseAll closes all clients.
func (p *Pool[C]) CloseAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closeIdle(0)
}

func (p *Pool[C]) closeIdle(idle time.Duration) {
	for address, kept := range p.clients {
		if time.Since(kept.used) >= idle {
			p.Close(kept.client)
			delete(p.clients, address)
		}
	}
}

// Each calls ask() concurrently for all items, and returns the results in the order of the items.
func Each[T, R any](items []T, ask func(T) R) []R {
	results := make([]R, len(items))
	var asking sync.WaitGroup
	for i, item := range items {
		asking.Go(func() { results[i] = ask(item) })
	}
	asking.Wait()
	return results
}

// Try calls try() concurrently for all addresses, and returns the results by address. Most drivers implement Peers with it.
func Try(addresses []string, try func(address string) error) map[string]error {
	results := map[string]error{}
	for i, err := range Each(addresses, try) {
		results[addresses[i]] = err
	}
	return results
}
