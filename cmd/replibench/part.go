package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/internal/config"
)

// partCommand returns the hidden command that hosts the agents for "run --replicas". The command reads a bench.Part from standard
// input, prints its URL, and exits when standard input is closed.
func partCommand(log *config.Log) *cobra.Command {
	return &cobra.Command{Use: "part", Hidden: true, Args: cobra.NoArgs, RunE: func(cmd *cobra.Command, _ []string) error {
		var part bench.Part
		if err := json.NewDecoder(cmd.InOrStdin()).Decode(&part); err != nil {
			return fmt.Errorf("read the settings for this part of the fleet: %w", err)
		}
		ended := make(chan error, 2)
		go func() {
			_, err := io.Copy(io.Discard, cmd.InOrStdin())
			ended <- err // exit immediately, because simulated agents need no graceful shutdown
		}()
		go func() {
			ended <- bench.RunPart(cmd.Context(), part, log.Logger("replibench", os.Stderr), func(url string) { _, _ = fmt.Fprintln(cmd.OutOrStdout(), url) })
		}()
		return <-ended
	}}
}

// startPart runs "replibench part" in a child process.
func startPart(ctx context.Context, part bench.Part) (url string, pid int, wait func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return "", 0, nil, fmt.Errorf("start agents: %w", err)
	}
	child := exec.CommandContext(ctx, self, "part")
	child.Stderr = os.Stderr
	input, err := child.StdinPipe()
	if err != nil {
		return "", 0, nil, fmt.Errorf("start agents: %w", err)
	}
	out, err := child.StdoutPipe()
	if err == nil {
		err = child.Start()
	}
	if err != nil {
		return "", 0, nil, fmt.Errorf("start agents: %w", err)
	}
	wait = func() { _ = child.Wait() } // the child is killed, so an error is expected
	if err = json.NewEncoder(input).Encode(part); err == nil {
		_, err = fmt.Fscanln(out, &url)
	}
	if err != nil {
		_ = input.Close()
		wait()
		return "", 0, nil, fmt.Errorf("start agents: %w", err)
	}
	return url, child.Process.Pid, wait, nil
}
