// Package manpages writes the man pages and shell completions of a program.
//
// The programs include this package only with the build tag "manpages". make install builds and runs that variant for the build
// machine, so the installed programs can be cross-compiled.
package manpages

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// Main writes the man pages and completions, and exits. The first command-line argument is the target "share" directory.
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

// write generates the files. The man pages take their date from SOURCE_DATE_EPOCH, if it is set.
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
