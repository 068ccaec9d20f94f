//go:build integration

package cluster_test

import (
	"os"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }
