package transport

import (
	"crypto/tls"

	lru "github.com/hashicorp/golang-lru/v2"
)

// maxSessions is the number of servers whose last TLS session is cached. Each entry takes about 4 KiB.
const maxSessions = 1 << 16

// sessions caches the last TLS session with each server. Resuming a session takes a third of the CPU time of a full handshake.
// Sessions are stored encoded, because parsed certificates would take three times the memory.
type sessions struct{ byServer *lru.Cache[string, session] }

type session struct{ ticket, state []byte }

func newSessions() sessions {
	byServer, _ := lru.New[string, session](maxSessions) // fails only for a size below 1
	return sessions{byServer}
}

func (s sessions) has(server string) bool { return s.byServer.Contains(server) }

// Get implements tls.ClientSessionCache.
func (s sessions) Get(server string) (*tls.ClientSessionState, bool) {
	last, found := s.byServer.Get(server)
	if !found {
		return nil, false
	}
	state, err := tls.ParseSessionState(last.state)
	if err != nil {
		return nil, false
	}
	resumable, err := tls.NewResumptionState(last.ticket, state)
	return resumable, err == nil
}

// Put implements tls.ClientSessionCache. A nil session removes the entry.
func (s sessions) Put(server string, resumable *tls.ClientSessionState) {
	s.byServer.Remove(server)
	if resumable == nil {
		return
	}
	ticket, state, err := resumable.ResumptionState()
	if err != nil || state == nil {
		return
	}
	if encoded, err := state.Bytes(); err == nil {
		s.byServer.Add(server, session{ticket, encoded})
	}
}
