//go:build manpages

package main

import "github.com/replicante-io/playbooks/internal/manpages"

func init() { manpages.Main(command()) }
