package textfile_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/textfile"
)

func TestATextIsReadAsUTF8AndOtherwiseUnchanged(t *testing.T) {
	for saved, want := range map[string]string{
		"": "", "p": "p", "pä\r\n": "pä\r\n", "\ufeff": "", "\ufeffpä": "pä",
		"\xff\xfep\x00\xe4\x00\n\x00": "pä\n", "\xfe\xff\x00p\x00\xe4": "pä", "\xff\xfe\x3d\xd8\x11\xdd": "🔑",
		"\xff\xfe" + strings.Repeat("\x2c\x67", 300): strings.Repeat("本", 300),
		"p\xe4ss": "p\xe4ss", "\ufeffp\xe4ss": "p\xe4ss", "p\ufffd": "p\ufffd", "p\x00w\x00": "p\x00w\x00",
	} {
		if got, err := textfile.Read(strings.NewReader(saved), 1000); string(got) != want || err != nil {
			t.Errorf("%.20q is read as %.20q, %v", saved, got, err)
		}
	}
}

func TestDamagedUTF16IsRefusedWithTheNameOfItsFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "password")
	for _, saved := range []string{"\xff\xfep\x00w\x00\n", "\xff\xfe\x00\xd8p\x00"} {
		if err := os.WriteFile(path, []byte(saved), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := textfile.ReadFile(path, 100); err == nil || !strings.Contains(err.Error(), path+": its UTF-16 is damaged") {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
}

func TestTheLimitHoldsBeforeAndAfterDecoding(t *testing.T) {
	for saved, tooLarge := range map[string]bool{
		"0123456789": false, "0123456789a": true, "\xff\xfe" + strings.Repeat("a\x00", 5): true, "\xff\xfe" + strings.Repeat("\x2c\x67", 4): true,
	} {
		if got, err := textfile.Read(strings.NewReader(saved), 10); errors.Is(err, textfile.ErrTooLarge) != tooLarge {
			t.Errorf("%q is read as %q, %v", saved, got, err)
		}
	}
}
