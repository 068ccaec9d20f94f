package bench

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"

	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// receivers are a chat and a pager that have asked for findings.
type receivers struct {
	server *httptest.Server
	dir    string

	mu       sync.Mutex
	messages int             // of the chat
	paged    map[string]bool // the clusters with a critical incident
}

// startReceivers returns the receivers, and the hooks that send to them.
func startReceivers() (*receivers, []config.Hook, error) {
	dir, err := os.MkdirTemp("", "replibench-hooks-")
	if err != nil {
		return nil, nil, err
	}
	r := &receivers{dir: dir, paged: map[string]bool{}}
	r.server = httptest.NewServer(r)
	file := func(name, content string) string {
		path := filepath.Join(dir, name)
		err = errors.Join(err, os.WriteFile(path, []byte(content), 0o600))
		return path
	}
	events, all := []string{string(record.EventClusterFinding)}, []string{record.AllClusters}
	hooks := []config.Hook{
		{Name: "chat", Format: "slack", URLFile: file("chat", r.server.URL+"/chat"), Events: events, Clusters: all},
		{Name: "pager", Format: "pagerduty", URLFile: file("pager", r.server.URL+"/pager"), SecretFile: file("key", "routing-key"), Events: events, Clusters: all},
	}
	if err != nil {
		return nil, nil, errors.Join(err, r.close())
	}
	return r, hooks, nil
}

func (r *receivers) close() error {
	r.server.Close()
	return os.RemoveAll(r.dir)
}

func (r *receivers) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	var body struct {
		Payload struct{ Source, Severity string }
	}
	if err := json.NewDecoder(request.Body).Decode(&body); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if request.URL.Path == "/chat" {
		r.messages++
	} else if body.Payload.Severity == "critical" {
		r.paged[body.Payload.Source] = true
	}
}

// counts returns the number of the chat's messages, and of the clusters that have paged.
func (r *receivers) counts() (messages, paged int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.messages, len(r.paged)
}
