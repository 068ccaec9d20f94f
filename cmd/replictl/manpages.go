//go:build manpages

package main

import (
	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/internal/manpages"
)

func init() { manpages.Main(newTool(console.Terminal{}, nil).root()) }
