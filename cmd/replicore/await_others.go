package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/provision"
	"github.com/replicante-io/playbooks/cmd/internal/setup"
)

const awaitOthers = "await-others"

func awaitOthersCommand() *cobra.Command {
	var dir string
	cmd := &cobra.Command{Use: awaitOthers, Short: "Finish the first start of this machine; replicore apply runs this for you", Args: cobra.NoArgs,
		Long: `Wait until both other machines have said that they are new too, and then let this machine's members of etcd and MongoDB vote.
The command ends at once if no member waits. If the control plane has run before, it says so, and changes nothing.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			place, err := corePlace(dir)
			if err != nil {
				return err
			}
			return provision.AwaitOthers(cmd.Context(), place, cmd.OutOrStdout())
		}}
	cmd.Flags().StringVar(&dir, "dir", "", "the `directory` that replicore apply was given")
	return cmd
}

// awaitInBackground starts await-others without systemd, unless it runs. The process inherits the lock on its log.
func awaitInBackground(place setup.Place) error {
	log, err := os.OpenFile(filepath.Join(place.Config, awaitOthers+".log"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	if err := syscall.Flock(int(log.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil
	} else if err != nil {
		return fmt.Errorf("lock %s: %w", log.Name(), err)
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	cmd := exec.Command(self, awaitOthers, "--dir", place.Config)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("start replicore %s: %w", awaitOthers, err)
	}
	return cmd.Process.Release()
}
