// Programs builds the programs that tests start, so that no test waits for the compiler. make test-programs calls it.
package main

import (
	"context"
	"log"
	"os"

	"github.com/replicante-io/playbooks/tests/robustness/cluster"
)

func main() {
	for _, tags := range [][]string{nil, {"failpoints"}} {
		if err := build(tags); err != nil {
			log.Fatal(err)
		}
	}
}

// build fills the cache of cluster.Build, and discards the copies.
func build(tags []string) error {
	dir, err := os.MkdirTemp("", "programs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	return cluster.Build(context.Background(), dir, tags...)
}
