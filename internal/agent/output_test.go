package agent_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/wait"
)

// printed is a parsed output response.
type printed struct {
	from, end int64 // the offsets of the response's first text and of its last line
	text      string
	stderr    string
	ended     bool
}

// output requests an action's output. If the callback is set, it is called with the text received so far.
func (s *served) output(id string, request wire.OutputRequest, seen func(text string)) (p printed, err error) {
	var text strings.Builder
	err = s.Output(s.t.Context(), wire.Agent{URL: s.url}, id, request, func(line wire.OutputLine) error {
		if text.Len() == 0 {
			p.from = line.Offset
		}
		if line.Stream == wire.Stderr {
			p.stderr += line.Text
		}
		text.WriteString(line.Text)
		if p.end, p.ended = line.Offset, line.Ended; seen != nil {
			seen(text.String())
		}
		return nil
	})
	p.text = text.String()
	return p, err
}

func (s *served) kept(id string, request wire.OutputRequest) printed {
	s.t.Helper()
	p, err := s.output(id, request, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	return p
}

// gates lets a command wait for the test: `await NAME` returns once open(NAME) was called.
func gates(t *testing.T) (prelude string, open func(name string)) {
	dir := t.TempDir()
	return "await() { until [ -e " + dir + "/$1 ]; do sleep 0.01; done; }; ", func(name string) {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Error(err)
		}
	}
}

// onDisk returns the contents of the stored output files.
func onDisk(t *testing.T, dataDir string) string {
	t.Helper()
	var all strings.Builder
	files, _ := filepath.Glob(filepath.Join(dataDir, "output", "*"))
	for _, file := range files {
		raw, _ := os.ReadFile(file) // ignore the error, because the file may have just expired
		all.Write(raw)
	}
	return all.String()
}

func TestOutputIsFollowedWithoutSecretsAndContinuedFromAnOffset(t *testing.T) {
	prelude, open := gates(t)
	dir := t.TempDir()
	s := serve(t, agent.Config{DataDir: dir, Secrets: values(map[string]string{"pw": "swordfish"}), Actions: map[string]agent.Command{
		"first": sh(prelude + "await start"),
		"talk":  sh(prelude + `printf 'one sword'; await a; printf 'fish \303'; await b; printf '\251\n'; await c; printf 'bad \377\0 swordf' >&2`)}})
	s.post(external+"first", "", nil)
	id := s.post(external+"talk", "", nil)
	const want = "one *** é\nbad \uFFFD\uFFFD ***"
	got, err := s.output(id, wire.OutputRequest{Follow: true}, func(text string) {
		if gate := map[string]string{"": "start", "one ": "a", "one *** ": "b", "one *** é\n": "c"}[text]; gate != "" {
			open(gate)
		}
	})
	if err != nil || got.text != want || got.stderr != "bad \uFFFD\uFFFD ***" || !got.ended || got.end != int64(len(want)) {
		t.Fatalf("want the whole masked output, to its end; got %+v, %v", got, err)
	}
	if kept := onDisk(t, dir); strings.Contains(kept, "sword") || strings.Contains(kept, "fish") {
		t.Errorf("the disk has %q", kept)
	}

	if err := s.agent.Close(); err != nil {
		t.Fatal(err)
	}
	s = serve(t, agent.Config{DataDir: dir})
	for request, text := range map[wire.OutputRequest]string{
		{}: want, {Offset: 4, Follow: true}: want[4:], {Offset: 9}: want[10:], {Tail: 3}: "***", {Offset: 1000}: "",
	} {
		if got := s.kept(id, request); got.text != text || !got.ended {
			t.Errorf("after a restart, %+v: %+v", request, got)
		}
	}
}

func TestTheEndOfALongOutputIsKept(t *testing.T) {
	dir := t.TempDir()
	s := serve(t, agent.Config{DataDir: dir, Actions: map[string]agent.Command{"much": sh(`yes 123456789 | head -c 30000000; echo last`)}})
	id := s.post(external+"much", "", nil)
	s.end(id)
	got := s.kept(id, wire.OutputRequest{})
	if size := len(got.text); size > wire.MaxOutput || size < wire.MaxOutput*9/10 || got.from+int64(size) != 30000005 || !strings.HasSuffix(got.text, "789\nlast\n") {
		t.Errorf("%d bytes from %d to %d", size, got.from, got.end)
	}
	if size := len(onDisk(t, dir)); size > wire.MaxOutput*101/100 {
		t.Errorf("the disk has %d bytes", size)
	}
}

func TestOldOutputMakesRoomAndExpires(t *testing.T) {
	dir := t.TempDir()
	cfg := agent.Config{DataDir: dir, Output: agent.OutputConfig{MaxSize: 1 << 20},
		Actions: map[string]agent.Command{"print": sh(`yes | head -c $REPLICANTE_ARG_SIZE`)}}
	s := serve(t, cfg)
	run := func(size int) string {
		id := s.post(external+"print", fmt.Sprintf(`{"size": %d}`, size), nil)
		s.end(id)
		if kept := len(onDisk(t, dir)); kept > 1<<20 {
			t.Errorf("the disk has %d bytes", kept)
		}
		return id
	}
	gone := func(id string) bool {
		_, err := s.output(id, wire.OutputRequest{}, nil)
		return errors.Is(err, wire.ErrOutputGone)
	}
	restart := func(output agent.OutputConfig) {
		if err := s.agent.Close(); err != nil {
			t.Fatal(err)
		}
		cfg.Output = output
		s = serve(t, cfg)
	}
	first, second, third := run(400_000), run(400_000), run(400_000)
	if !gone(first) || gone(second) || gone(third) {
		t.Error("another output than the oldest was removed")
	}
	large := run(3_000_000)
	if got := s.kept(large, wire.OutputRequest{}); !gone(third) || got.end != 3_000_000 || len(got.text) < 500_000 {
		t.Errorf("of an output above the limit, %d bytes are kept", len(got.text))
	}

	silent := run(0)
	files, _ := filepath.Glob(filepath.Join(dir, "output", large+"*"))
	for _, file := range files {
		if err := os.Chtimes(file, time.Time{}, time.Now().Add(-25*time.Hour)); err != nil {
			t.Fatal(err)
		}
	}
	restart(agent.OutputConfig{})
	if !gone(large) || gone(silent) {
		t.Error("output is not kept for a day")
	}
	restart(agent.OutputConfig{TTL: 50 * time.Millisecond})
	brief := run(10)
	wait.Until(t, "an idle agent removes output", func() bool { return gone(brief) && onDisk(t, dir) == "" })
	restart(agent.OutputConfig{})
	run(10)
	restart(agent.OutputConfig{Disabled: true})
	if !gone(run(10)) || onDisk(t, dir) != "" {
		t.Error("output is kept although that is disabled")
	}
}

func TestAnActionSucceedsWhileItsOutputCannotBeWritten(t *testing.T) {
	prelude, open := gates(t)
	dir := t.TempDir()
	s := serve(t, agent.Config{DataDir: dir, Actions: map[string]agent.Command{"talk": sh(prelude + `set -e; await a; echo lost; await b; echo kept`)}})
	id := uuid.NewString()
	blocked := filepath.Join(dir, "output", id+"+0")
	if err := os.MkdirAll(blocked, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Post(t.Context(), wire.Agent{URL: s.url}, request(id, external+"talk", "", nil), 0); err != nil {
		t.Fatal(err)
	}
	open("a")
	wait.Until(t, "the first line is skipped", func() bool { return s.kept(id, wire.OutputRequest{}).end == 5 })
	open("b")
	if state := s.end(id); state.Phase != wire.PhaseDone || state.StdoutTail != "lost\nkept\n" {
		t.Errorf("want the action DONE, with both lines in its tail; got %+v", state)
	}
	if got := s.kept(id, wire.OutputRequest{}); got.from != 5 || got.text != "kept\n" {
		t.Errorf("want the output from offset 5; got %+v", got)
	}
}

func TestADamagedFileLosesOnlyItsEnd(t *testing.T) {
	dir := t.TempDir()
	s := serve(t, agent.Config{DataDir: dir})
	id := s.post(wire.KindLoop, `{"count": 2, "delay": "0s"}`, nil)
	s.end(id)
	if err := errors.Join(s.agent.Close(), os.Truncate(filepath.Join(dir, "output", id+"+0"), 20)); err != nil {
		t.Fatal(err)
	}
	if got := serve(t, agent.Config{DataDir: dir}).kept(id, wire.OutputRequest{}); got.text != "count 1 of 2\n" {
		t.Errorf("want the first line; got %+v", got)
	}
}

func TestOutputContinuesAfterACommandHasEmptiedItsStream(t *testing.T) {
	prelude, open := gates(t)
	s := serve(t, agent.Config{DataDir: t.TempDir(), Actions: map[string]agent.Command{
		"talk": sh(prelude + `echo one >/dev/stderr; await 4; echo the second >/dev/stderr; await 15; echo 3 >/dev/stderr`)}})
	got, err := s.output(s.post(external+"talk", "", nil), wire.OutputRequest{Follow: true}, func(text string) { open(fmt.Sprint(len(text))) })
	if err != nil || got.stderr != "one\nthe second\n3\n" {
		t.Errorf("want all three lines of stderr; got %+v, %v", got, err)
	}
}

func TestOutputThatShowsALaterSecretIsRemoved(t *testing.T) {
	prelude, open := gates(t)
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "secret")
	s := serve(t, agent.Config{DataDir: dir, Secrets: map[string]func() (string, error){"pw": func() (string, error) {
		value, err := os.ReadFile(file)
		return string(value), err
	}}, Actions: map[string]agent.Command{"rotate": sh(prelude + `echo next: swordfish; await a; printf swordfish >` + file + `; echo now: swordfish`)}})
	id := s.post(external+"rotate", "", nil)
	wait.Until(t, "the first line is kept", func() bool { return s.kept(id, wire.OutputRequest{}).text != "" })
	open("a")
	s.end(id)
	if got := s.kept(id, wire.OutputRequest{}); got.text != "now: ***\n" || strings.Contains(onDisk(t, dir), "sword") {
		t.Errorf("want only the masked line, also on disk; got %+v", got)
	}
}

func TestRequestsForOutputAreCheckedAndBounded(t *testing.T) {
	s := serve(t, agent.Config{DataDir: t.TempDir(), Actions: map[string]agent.Command{"hang": sh("sleep 1000")}})
	if _, err := s.output(uuid.NewString(), wire.OutputRequest{}, nil); !errors.Is(err, wire.ErrNotFound) {
		t.Error(err)
	}
	id := s.post(external+"hang", "", nil)
	ctx, leave := context.WithCancel(t.Context())
	defer leave()
	status := func(query string) int {
		request, _ := http.NewRequestWithContext(ctx, http.MethodGet, s.url+wire.Base+"/action/"+id+"/output?"+query, nil)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = response.Body.Close() })
		return response.StatusCode
	}
	for _, query := range []string{"offset=-1", "offset=x", "tail=1e3", "follow=maybe"} {
		if got := status(query); got != http.StatusBadRequest {
			t.Errorf("%s: %d", query, got)
		}
	}
	for range 64 {
		if got := status("follow=true"); got != http.StatusOK {
			t.Fatal(got)
		}
	}
	if got := status("follow=true"); got != http.StatusServiceUnavailable {
		t.Errorf("one reader too many: %d", got)
	}
	leave()
	wait.Until(t, "readers that have gone make room", func() bool {
		_, err := s.output(id, wire.OutputRequest{}, nil)
		return err == nil
	})
}
