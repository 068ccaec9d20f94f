package drivertest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// Server is a process of a datastore. The test is its service manager.
type Server struct {
	Name    string
	Command []string
	Env     []string
	// Datastore has the keys of its agent's datastore, for a flow mapping. The suite adds max_lag, interval, allow and replace.
	// With "" it gets no agent.
	Datastore string
	// Actions, Replace and Allow have more entries for its agent's actions, datastore.replace and datastore.allow, each after a comma.
	Actions, Replace, Allow string
	// More has further top-level keys of its agent's file.
	More string
	// StopSignal stops it cleanly. By default it is SIGTERM.
	StopSignal syscall.Signal
	// OwnRestart is true if the driver restarts it without a service manager.
	OwnRestart bool
	// Daemon returns a process of the server that is not below Command's, or 0. It may be nil.
	Daemon func() int
	// Revive is what an operator does after starting a primary that was killed. It may be nil.
	Revive func()

	log     string
	mu      sync.Mutex // no other lock is taken under it
	process *cluster.Process
	stopped func() // called once, after the next Stop
}

// Server starts a server, until the test ends. It does not wait until it answers.
func (l *Lab) Server(s *Server) *Server {
	l.Helper()
	s.log = filepath.Join(l.Dir, s.Name+".log")
	l.Servers = append(l.Servers, s)
	l.Must(s.Start())
	l.Cleanup(func() {
		s.Kill()
		if l.Failed() {
			l.Logf("$ tail %s.log\n%s", s.Name, s.process.LogTail())
		}
	})
	return s
}

// Start starts the server unless it runs.
func (s *Server) Start() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running() {
		return nil
	}
	process, err := cluster.StartProcess(s.log, s.Env, s.Command[0], s.Command[1:]...)
	if err == nil {
		s.process = process
	}
	return err
}

// Stop stops the server cleanly, and waits for its end.
func (s *Server) Stop() error {
	const patience = 2 * time.Minute
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.process.Cmd.Process.Signal(cmp.Or(s.StopSignal, syscall.SIGTERM)) // it may have ended
	s.signal(syscall.SIGCONT)
	select {
	case <-s.process.Done():
		if s.stopped != nil {
			s.stopped()
			s.stopped = nil
		}
		return nil
	case <-time.After(patience):
		return fmt.Errorf("%s has not stopped within %s", s.Name, patience)
	}
}

// OnStop makes the next Stop call stopped when the server has ended.
func (s *Server) OnStop(stopped func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = stopped
}

// Kill kills all processes of the server.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal(syscall.SIGSTOP) // so that none sees the end of another
	s.signal(syscall.SIGKILL)
	<-s.process.Done()
}

// Freeze makes all processes of the server hang, with their connections open, until thaw is called.
func (s *Server) Freeze() (thaw func()) {
	locked := func(signal syscall.Signal) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.signal(signal)
	}
	locked(syscall.SIGSTOP)
	return func() { locked(syscall.SIGCONT) }
}

// Log returns all that the server has printed.
func (s *Server) Log() string {
	text, _ := os.ReadFile(s.log)
	return string(text)
}

func (s *Server) signal(signal syscall.Signal) {
	var pids []int
	if s.running() {
		pids = append(pids, s.process.Pid())
	}
	if s.Daemon != nil {
		if pid := s.Daemon(); pid > 1 {
			pids = append(pids, pid)
		}
	}
	for i := 0; i < len(pids); i++ {
		lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pids[i]))
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			for _, child := range strings.Fields(string(children)) {
				if pid, err := strconv.Atoi(child); err == nil {
					pids = append(pids, pid)
				}
			}
		}
	}
	for _, pid := range pids {
		_ = syscall.Kill(pid, signal)
	}
}

func (s *Server) running() bool { return s.process != nil && s.process.Running() }
