package agent

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/record"
)

// `repliagent hold` is another process than the agent, and may fail without reaching the control plane. So it leaves its failure in the
// data directory, and the agent reports that as a fact of the node.

const refusedHoldFile = "refused-hold.json"

// NoteHold records why the node did not get its own hold, or with nil that it has got one.
func NoteHold(dataDir string, refused *record.RefusedHold) error {
	path := filepath.Join(dataDir, refusedHoldFile)
	if refused == nil {
		if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	text, _ := json.Marshal(refused.Storable()) // these field types always encode
	return atomicfile.Write(path, text, 0o644)  // the agent may run as another user
}

// withRefusedHold adds what NoteHold has recorded.
func (i Info) withRefusedHold(dataDir string) Info {
	if i.Upkeep == nil || dataDir == "" {
		return i
	}
	if text, err := os.ReadFile(filepath.Join(dataDir, refusedHoldFile)); err == nil {
		upkeep := *i.Upkeep
		_ = json.Unmarshal(text, &upkeep.RefusedHold) // a damaged file reports nothing
		i.Upkeep = &upkeep
	}
	return i
}
