package installation

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"time"
)

// StartTimeout is how long a server may take to start, even on a busy machine.
const StartTimeout = 90 * time.Second

// Member is one program of an installation. It can be restarted after it exits. It is not safe for concurrent use.
type Member struct {
	*Process // the most recently started process
	Name     string
	Port     int
	URL      string // the base URL of the program's HTTP server
	Client   *http.Client
	// Serves returns nil once the program serves.
	Serves func(context.Context) error

	Program   string
	Args, Env []string
	Log       string // the file for its output
}

// Launch starts the program without waiting until it serves. The program must not already be running.
func (m *Member) Launch() error {
	if m.Running() {
		return fmt.Errorf("%s is running already", m.Name)
	}
	process, err := StartProcess(m.Log, m.Env, m.Program, m.Args...)
	if err != nil {
		return fmt.Errorf("%s: %w", m.Name, err)
	}
	m.Process = process
	return nil
}

// Start starts the program and waits until it serves.
func (m *Member) Start(ctx context.Context) error {
	if err := m.Launch(); err != nil {
		return err
	}
	return m.WaitServing(ctx)
}

// WaitServing waits until the program serves.
func (m *Member) WaitServing(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	if err := m.Until(ctx, 50*time.Millisecond, func() error { return m.Serves(ctx) }); err != nil {
		return fmt.Errorf("%s does not serve: %w\n%s", m.Name, err, m.LogTail())
	}
	return nil
}

// get fetches url and returns the response body. Any status but 200 is an error. The token may be empty.
func get(ctx context.Context, client *http.Client, url, token string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout/2) // an agent answers only after its probe, which may be slow
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, err
	}
	if token != "" {
		request.Header.Set("Authorization", "Bearer "+token)
	}
	return Body(client.Do(request))
}

// Body reads and closes a response. Any status but 200 is an error.
func Body(response *http.Response, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(io.LimitReader(response.Body, 1<<20))
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, text)
	}
	return text, err
}
