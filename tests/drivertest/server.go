package drivertest

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

// Server is a datastore process. The test starts and stops it, in place of a service manager.
type Server struct {
	Name    string
	Command []string
	Env     []string
	// Datastore holds the keys of the agent's datastore section, in YAML flow style. The suite adds max_lag, interval, allow and
	// replace. If Datastore is empty, the server gets no agent.
	Datastore string
	// Actions, Replace, Allow and Accept add entries to actions, and to replace, allow and accept under datastore in the agent's config
	// file. Each entry must be preceded by a comma.
	Actions, Replace, Allow, Accept string
	// Cluster is the cluster of the server's node. The default is ClusterID.
	Cluster string
	// More adds top-level keys to the agent's config file.
	More string
	// StopSignal is the signal that stops the server cleanly. The default is SIGTERM.
	StopSignal syscall.Signal
	// OwnRestart is true if the driver restarts the server without a service manager.
	OwnRestart bool
	// Daemon returns the PID of a server process that has detached from Command, or 0 if there is none. Daemon may be nil.
	Daemon func() int
	// Revive performs the manual steps that a killed server needs after it has started again. Revive may be nil.
	Revive func()

	log     string
	mu      sync.Mutex // no other lock is acquired while mu is held
	process *cluster.Process
	doomed  atomic.Bool // true if the next start will fail, so that the restart command waits for that
	stopped func()      // called once, after the next Stop
}

// Server starts s, and kills it when the test ends. It does not wait for the server to be ready.
func (l *Lab) Server(s *Server) *Server {
	l.Helper()
	s.log = l.WriteFile(s.Name+".log", "") // the agent reads it as the server's user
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

// Start starts the server unless it is already running.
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

// Stop stops the server cleanly, and waits for it to exit.
func (s *Server) Stop() error {
	const stopTimeout = 2 * time.Minute
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = s.process.Cmd.Process.Signal(cmp.Or(s.StopSignal, syscall.SIGTERM)) // the process may have exited already
	s.signal(syscall.SIGCONT)
	select {
	case <-s.process.Done():
		if s.stopped != nil {
			s.stopped()
			s.stopped = nil
		}
		return nil
	case <-time.After(stopTimeout):
		return fmt.Errorf("%s has not stopped within %s", s.Name, stopTimeout)
	}
}

// Restart stops a server cleanly, and starts it again. It does not wait for the server to be ready.
func (l *Lab) Restart(s *Server) {
	l.Helper()
	l.Must(s.Stop())
	l.Must(s.Start())
}

// OnStop registers a callback that the next Stop calls once the server has exited.
func (s *Server) OnStop(stopped func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = stopped
}

// Kill kills all processes of the server.
func (s *Server) Kill() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.signal(syscall.SIGSTOP) // so that no process can react to the death of another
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

// Log returns the server's output.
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
		if signal == syscall.SIGSTOP {
			_ = syscall.Kill(pids[i], signal) // or else it could fork a child that the list lacks
		}
		lists, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pids[i]))
		for _, list := range lists {
			children, _ := os.ReadFile(list)
			for child := range strings.FieldsSeq(string(children)) {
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

// Running reports whether the server's process has not exited yet.
func (s *Server) Running() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.running()
}
