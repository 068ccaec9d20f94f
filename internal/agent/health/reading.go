package health

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/transport"
)

// reading is one entry of health.readings.
type reading struct {
	config.Reading
	name         string
	json, fields bool        // whether any expression may need the text parsed as JSON or as fields, respectively
	blocked      atomic.Bool // true while an earlier read of the file is still blocked
}

// result is the outcome of one reading in one status check.
type result struct {
	// values holds the fields that expressions can use. A field is set only if its value is certain. For example, "refused" is
	// absent after a timeout.
	values  map[string]any
	problem error // why fields are missing, or nil
	secret  bool  // true if the text contains a secret, and so must not be quoted
}

var errTooLarge = fmt.Errorf("it has more than %d bytes", agent.MaxProbeOutput)

// take performs the reading once.
func (h *Health) take(ctx context.Context, r *reading, secrets agent.Secrets) (got result) {
	ctx, cancel := context.WithTimeout(ctx, h.file.Timeout)
	defer cancel()
	switch {
	case r.URL != "":
		got.values, got.problem = r.get(ctx, secrets)
	case r.File != "":
		got.values, got.problem = r.read(ctx)
	default:
		got.values, got.problem = h.run(ctx, r, secrets)
	}
	if errors.Is(got.problem, context.DeadlineExceeded) {
		got.problem = fmt.Errorf("no answer within %s; see health.timeout", h.file.Timeout)
	}
	if text, has := got.values["text"].(string); has {
		got.secret = secrets.Hide(text) != text
		got.problem = r.parse(text, got.values)
	}
	return got
}

// get fetches the URL over a new connection. It reloads the certificate files each time.
func (r *reading) get(ctx context.Context, secrets agent.Secrets) (map[string]any, error) {
	request, err := r.request(ctx, secrets)
	if err != nil {
		return nil, err
	}
	secure, err := r.TLS.Load()
	if err != nil {
		return nil, fmt.Errorf("its TLS settings cannot be used: %w", err)
	}
	answer, err := transport.NewClient(transport.ClientConfig{NewConnections: true, Foreign: secure}).Do(request)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return map[string]any{"refused": true}, errors.New("nothing listens at " + request.URL.Host)
	} else if failed, is := errors.AsType[*url.Error](err); is {
		return nil, failed.Err // drop the URL, whose query may be long or private
	} else if err != nil {
		return nil, err
	}
	defer func() { _ = answer.Body.Close() }()
	if answer.StatusCode/100 == 3 { // a redirect says nothing about the datastore; it may lead to a login page
		return map[string]any{"refused": false}, fmt.Errorf("it redirects (%d), and a health reading never follows redirects; write the final URL", answer.StatusCode)
	}
	values := map[string]any{"refused": false, "code": int64(answer.StatusCode)}
	if answer.StatusCode/100 != 2 && !r.AnyCode {
		return values, fmt.Errorf("it answers %d %s", answer.StatusCode, http.StatusText(answer.StatusCode))
	}
	values["text"], err = readText(answer.Body)
	if err != nil {
		return map[string]any{"refused": false}, err
	}
	return values, nil
}

func (r *reading) request(ctx context.Context, secrets agent.Secrets) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, r.URL, nil)
	if err != nil {
		return nil, err
	}
	for name, value := range r.Headers {
		request.Header.Set(name, value)
	}
	if host := request.Header.Get("Host"); host != "" {
		request.Host = host
	}
	switch {
	case r.Password != nil:
		password, err := secrets.Value(r.name + "/password")
		if err != nil {
			return nil, fmt.Errorf("its password cannot be used: %w", err)
		}
		request.SetBasicAuth(r.User, password)
	case r.Token != nil:
		token, err := secrets.Value(r.name + "/token")
		if err != nil {
			return nil, fmt.Errorf("its token cannot be used: %w", err)
		}
		request.Header.Set("Authorization", "Bearer "+token)
	}
	return request, nil
}

func readText(from io.Reader) (string, error) {
	text, err := transport.ReadAll(from, agent.MaxProbeOutput)
	if errors.Is(err, transport.ErrTooLarge) {
		return "", errTooLarge
	}
	return string(text), err
}

func (h *Health) run(ctx context.Context, r *reading, secrets agent.Secrets) (map[string]any, error) {
	command := agent.ProbeCommand{Command: r.Command, Timeout: h.file.Timeout, Env: r.Env, Secrets: map[string]func() (string, error){}, Reaper: h.reaper}
	for variable, name := range r.Secrets {
		command.Secrets[variable] = func() (string, error) { return secrets.Value(name) }
	}
	printed, err := command.Run(ctx)
	if err != nil {
		return nil, err
	}
	values := map[string]any{"exit_code": int64(0)}
	if exit := printed.Exit; exit != nil {
		err := errors.New(agent.JoinReasons("it ended with "+exit.String(), secrets.Line(printed.Stderr)))
		if !exit.Exited() { // a signal killed the command
			return nil, err
		}
		values["exit_code"] = int64(exit.ExitCode())
		if !r.AnyCode {
			return values, err
		}
	}
	if printed.TooMuch {
		return values, errTooLarge
	}
	values["text"] = printed.Stdout
	return values, nil
}

// read reads the file. A read from a hung disk cannot be interrupted, so its goroutine is left behind after the timeout. No new read
// starts until that goroutine returns.
func (r *reading) read(ctx context.Context) (map[string]any, error) {
	if r.blocked.Swap(true) {
		return nil, errors.New("an earlier read of " + r.File + " has not returned")
	}
	done := make(chan result, 1)
	go func() {
		values, err := readFile(r.File)
		r.blocked.Store(false)
		done <- result{values: values, problem: err}
	}()
	select {
	case got := <-done:
		return got.values, got.problem
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func readFile(path string) (map[string]any, error) {
	info, err := os.Stat(path)
	switch missing := errors.Is(err, fs.ErrNotExist); {
	// The user probably meant the path as a pattern. Files may match that pattern, so reporting exists=false would be misleading.
	case missing && strings.ContainsAny(path, "*?[{$"):
		return nil, errors.New("a file reading does not expand the wildcard or variable in " + path + "; use a command such as find instead")
	case missing:
		return map[string]any{"exists": false}, errors.New("there is no file " + path)
	case err != nil:
		return nil, err
	}
	values := map[string]any{"exists": true, "age": time.Since(info.ModTime()).Truncate(time.Second)}
	if !info.Mode().IsRegular() {
		return values, errors.New(path + " is not a regular file")
	}
	file, err := os.Open(path)
	if err != nil {
		return values, err
	}
	defer func() { _ = file.Close() }()
	text, err := readText(file)
	if err == nil {
		values["text"] = text
	}
	return values, err
}
