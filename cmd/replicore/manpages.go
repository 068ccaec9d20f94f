//go:build manpages

package main

import "github.com/replicante-io/playbooks/internal/manpages"

func init() {
	root, _ := command(nil)
	manpages.Main(root)
}
