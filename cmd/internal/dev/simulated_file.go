package dev

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/record"
)

// A simulated Redis server that holds data reads its setting from a real file, so that a user can break and repair its next start.

// writeFile gives the member a config file in a directory, with the value that it runs with.
func (m *member) writeFile(dir string) error {
	m.file = filepath.Join(dir, m.id+".conf")
	if err := os.WriteFile(m.file, []byte(m.setting+" "+m.running+"\n"), 0o600); err != nil {
		return fmt.Errorf("write the file of a simulated server: %w", err)
	}
	return nil
}

var memoryLimit = regexp.MustCompile(`^maxmemory ([1-9]\d{0,5})mb$`)

// readFile updates m.configured from the member's file, if it has one, and returns the harm of a start with that file. The caller holds the lock.
func (m *member) readFile() []record.Harm {
	const maxSize = 1024
	if m.file == "" {
		return nil
	}
	var content []byte
	if file, err := os.Open(m.file); err == nil {
		content, _ = io.ReadAll(io.LimitReader(file, maxSize)) // a file that cannot be read is not valid
		_ = file.Close()
	}
	name, line := filepath.Base(m.file), m.setting+" "+m.running
	limit := memoryLimit.FindStringSubmatch(strings.TrimSpace(string(content)))
	if limit == nil {
		return []record.Harm{{Kind: record.HarmFileError, Cause: "The file " + name + " is not valid.", Advice: fmt.Sprintf("Make %q its only line.", line)}}
	}
	m.configured = limit[1] + "mb"
	if mb, _ := strconv.Atoi(limit[1]); mb >= m.holdsMB {
		return nil
	}
	return []record.Harm{{Kind: record.HarmLosesData, Setting: m.setting,
		Cause:  fmt.Sprintf("It holds %dmb, and would start with %s %s.", m.holdsMB, m.setting, m.configured),
		Advice: fmt.Sprintf("Write %q in line 1 of %s.", line, name)}}
}

// refuseBadStart returns an error if the member would not come back well, and the run does not accept that. The caller holds the lock.
func (m *member) refuseBadStart(call *agent.Call) error {
	var args struct {
		StartCheck record.StartCheck `json:"start_check"`
		Switchover bool
	}
	_ = json.Unmarshal(call.Args(), &args) // without arguments, nothing is checked
	harms := m.readFile()
	if len(harms) == 0 || args.StartCheck == "" || args.Switchover || !args.StartCheck.Refuses(harms[0]) {
		return nil
	}
	call.SetStartReport(&record.StartReport{Harms: harms})
	return &agent.CodedError{Code: record.CodeBadStart, Message: harms[0].Cause}
}
