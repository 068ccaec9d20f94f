// Package manpages writes the man pages and shell completions of a program.
//
// The programs link it only with the build tag manpages. make install runs each in that way, on the machine that builds,
// so the programs that it installs may be for another architecture.
package manpages

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// Main writes the files below the share directory that the first argument names, and exits.
func Main(root *cobra.Command) {
	err := errors.New("give one argument, a directory such as /usr/share")
	if len(os.Args) == 2 {
		err = write(root, os.Args[1])
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "write the man pages of %s: %v\n", root.Name(), err)
		os.Exit(1)
	}
	os.Exit(0)
}

// write dates the pages by SOURCE_DATE_EPOCH, if that is set.
func write(root *cobra.Command, share string) error {
	man, bash := filepath.Join(share, "man/man1"), filepath.Join(share, "bash-completion/completions")
	zsh, fish := filepath.Join(share, "zsh/site-functions"), filepath.Join(share, "fish/vendor_completions.d")
	for _, folder := range []string{man, bash, zsh, fish} {
		if err := os.MkdirAll(folder, 0o755); err != nil {
			return err
		}
	}
	root.DisableAutoGenTag = true
	return errors.Join(
		doc.GenManTree(root, &doc.GenManHeader{Section: "1", Source: "Replicante Playbooks", Manual: "Replicante Playbooks"}, man),
		root.GenBashCompletionFileV2(filepath.Join(bash, root.Name()), true),
		root.GenZshCompletionFile(filepath.Join(zsh, "_"+root.Name())),
		root.GenFishCompletionFile(filepath.Join(fish, root.Name()+".fish"), true),
	)
}
