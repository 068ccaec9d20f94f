package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Replictl runs replictl for a cluster, with input on stdin. It returns the output and the exit code.
func (in *Installation) Replictl(ctx context.Context, cluster, input string, args ...string) (printed string, exit int, err error) {
	command := in.ReplictlCommand(ctx, cluster, args...)
	command.Stdin = strings.NewReader(input)
	text, err := command.CombinedOutput()
	if ended := (*exec.ExitError)(nil); err != nil && !errors.As(err, &ended) || ctx.Err() != nil {
		return "", 0, fmt.Errorf("replictl %s: %w\n%s", strings.Join(args, " "), errors.Join(err, ctx.Err()), text)
	}
	return string(text), command.ProcessState.ExitCode(), nil
}

// ReplictlCommand prepares a replictl command whose environment points to this installation.
func (in *Installation) ReplictlCommand(ctx context.Context, cluster string, args ...string) *exec.Cmd {
	command := exec.CommandContext(ctx, filepath.Join(in.Programs, "replictl"), args...)
	command.Env = append(os.Environ(), "RCTL_SERVER="+strings.Join(in.Servers(), ","), "RCTL_CLUSTER="+cluster, "RCTL_CONFIG="+filepath.Join(in.Dir, "none"))
	if in.Peers != nil {
		command.Env = append(command.Env, "RCTL_CA_FILE="+in.Peers.Roots(), "RCTL_TOKEN="+in.Token)
	}
	return command
}
