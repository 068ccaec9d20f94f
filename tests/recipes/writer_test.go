//go:build outside

package recipes_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/replicante-io/playbooks/tests/example"
)

// maxStall is the longest acceptable gap between writes. It is generous, for slow machines. The tests log the actual gap.
const maxStall = 90 * time.Second

// table describes how to write and read rows with a datastore's command-line client.
type table struct {
	client func() []string            // returns the command line for a new connection; the client reads statements from stdin
	insert string                     // format of a statement that writes a number and prints OK on success
	list   func(port string) []string // returns the command line that prints the numbers stored on one server
	rows   int                        // how many numbers have been used
}

// writer writes rows to a table over one connection, which it replaces after a failure.
type writer struct {
	x       installation
	table   *table
	first   int
	writes  *example.Writer
	count   atomic.Int64 // number of acknowledged rows
	client  *exec.Cmd    // nil without a connection
	input   io.Writer
	answers *bufio.Reader
}

// write starts a writer and waits for its first rows.
func (x installation) write(table *table) *writer {
	w := &writer{x: x, table: table, first: table.rows}
	w.writes = example.StartWriter(x.T, w.insert)
	w.awaitRows()
	return w
}

// whileWriting checks that an operation loses no row and does not stop writes for long.
func (x installation) whileWriting(table *table, operation func()) {
	x.T.Helper()
	w := x.write(table)
	operation()
	x.checkRows(table, w.stop())
	if stall := w.writes.LongestStall(); stall > maxStall {
		x.T.Errorf("no row was acknowledged for %s", stall)
	}
}

func (w *writer) insert(ctx context.Context, value int) error {
	w.table.rows++
	if w.client == nil {
		if err := w.connect(); err != nil {
			return err
		}
	}
	process := w.client.Process
	defer context.AfterFunc(ctx, func() { _ = process.Kill() })()
	fmt.Fprintf(w.input, w.table.insert+"\n", w.first+value)
	if answer, _ := w.answers.ReadString('\n'); answer != "OK\n" {
		w.disconnect()
		return fmt.Errorf("the answer is %q", answer)
	}
	w.count.Add(1)
	return nil
}

func (w *writer) connect() error {
	words := w.table.client()
	client := exec.CommandContext(w.x.T.Context(), words[0], words[1:]...)
	input, err := client.StdinPipe()
	if err != nil {
		return err
	}
	answers, err := client.StdoutPipe()
	if err != nil {
		return err
	}
	client.Stderr = client.Stdout
	if err := client.Start(); err != nil {
		return err
	}
	w.client, w.input, w.answers = client, input, bufio.NewReader(answers)
	return nil
}

func (w *writer) disconnect() {
	if w.client != nil {
		_ = w.client.Process.Kill()
		_ = w.client.Wait()
		w.client = nil
	}
}

// awaitRows waits for the acknowledgement of a row that is sent after this call.
func (w *writer) awaitRows() {
	w.x.T.Helper()
	want := w.count.Load() + 2
	w.x.Await("rows to be acknowledged", func() error {
		if w.count.Load() < want {
			return errors.New("none is")
		}
		return nil
	})
}

// stop stops the writer and returns the acknowledged rows. It first waits for one more row, to measure a stall at the end too.
func (w *writer) stop() []int {
	w.x.T.Helper()
	w.awaitRows()
	rows := w.writes.Stop(w.x.T)
	w.disconnect()
	for i := range rows {
		rows[i] += w.first
	}
	return rows
}

// checkRows checks that each server has the rows.
func (x installation) checkRows(table *table, rows []int) {
	x.T.Helper()
	for i, port := range x.ports[:3] {
		x.Await(fmt.Sprintf("server %d to have all acknowledged rows", i+1), func() error {
			out, err := x.output(table.list(port)...)
			if err != nil {
				return err
			}
			lost := map[string]bool{}
			for _, row := range rows {
				lost[strconv.Itoa(row)] = true
			}
			for _, row := range strings.Fields(out) {
				delete(lost, row)
			}
			if len(lost) > 0 {
				return fmt.Errorf("it lacks %d of %d", len(lost), len(rows))
			}
			return nil
		})
	}
}

// output runs a client and returns what it printed.
func (x installation) output(words ...string) (string, error) {
	ctx, cancel := context.WithTimeout(x.T.Context(), time.Minute)
	defer cancel()
	out, err := exec.CommandContext(ctx, words[0], words[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%v: %w: %s", words, err, out)
	}
	return strings.TrimSpace(string(out)), nil
}

// query retries a client command until it succeeds, and returns its output.
func (x installation) query(words ...string) (out string) {
	x.T.Helper()
	x.Await("an answer", func() (err error) {
		out, err = x.output(words...)
		return err
	})
	return out
}
