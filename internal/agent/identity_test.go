package agent

import (
	"os"
	"path/filepath"
	"testing"
)

// TestACloneOfAMachineHasAnotherID covers the usual ways of cloning a machine.
func TestACloneOfAMachineHasAnotherID(t *testing.T) {
	write := func(root, name, text string) {
		t.Helper()
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	machine := func(id, uuid, card string) string {
		root := t.TempDir()
		if id != "" {
			write(root, "etc/machine-id", id+"\n")
		}
		if uuid != "" {
			write(root, "sys/class/dmi/id/product_uuid", uuid+"\n")
		}
		if card != "" {
			write(root, "sys/class/net/eth0/device", "")
			write(root, "sys/class/net/eth0/address", card+"\n")
		}
		write(root, "sys/class/net/veth1/address", filepath.Base(root)) // a virtual interface gets a new address at each boot
		return root
	}
	journal, copied := filepath.Join(t.TempDir(), "journal.db"), filepath.Join(t.TempDir(), "journal.db")
	for _, file := range []string{journal, copied} {
		write("/", file, "the same")
	}
	id := func(root, journal string) string {
		t.Helper()
		id, err := machineID(root, journal)
		if err != nil || len(id) != 16 {
			t.Fatalf("want an id of 16 characters; got %q, %v", id, err)
		}
		return id
	}
	for name, c := range map[string]struct {
		machine, other string
		journal        string // the other machine's journal
		same           bool
	}{
		"after a reboot":                    {machine("m", "u", "c"), machine("m", "u", "c"), journal, true},
		"after another network card":        {machine("m", "u", "c"), machine("m", "u", "d"), journal, true},
		"a copied disk":                     {machine("m", "u", "c"), machine("m", "v", "d"), journal, false},
		"a copied disk, as another user":    {machine("m", "", "c"), machine("m", "", "d"), journal, false},
		"a copied disk with a new ID":       {machine("m", "u", "c"), machine("n", "u", "c"), journal, false},
		"copied files":                      {machine("m", "u", "c"), machine("m", "u", "c"), copied, false},
		"a container that is started again": {machine("", "", ""), machine("", "", ""), journal, true},
		"a container on a copied volume":    {machine("", "", ""), machine("", "", ""), copied, false},
	} {
		if same := id(c.machine, journal) == id(c.other, c.journal); same != c.same {
			t.Errorf("%s: the same ID: %t", name, same)
		}
	}
	if id, err := machineID("/", filepath.Join(t.TempDir(), "missing")); err == nil {
		t.Errorf("without a journal: %q", id)
	}
}
