package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestASecretIsReadWithoutWhatEditorsAndContainersAdd(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	read := func(secret config.Secret) (string, error) {
		var secrets readers
		defer secrets.hide()
		return secrets.of(&secret)()
	}
	for text, want := range map[string]string{
		"\xff\xfe" + strings.Repeat("a\x00", 32<<10) + "\r\x00\n\x00": strings.Repeat("a", 32<<10), "p\xe4ss": "p\xe4ss",
		"\ufeffpass word\r\n": "pass word", " password \n\n": "password", "-----BEGIN\nx\n-----END\n": "-----BEGIN\nx\n-----END", `"quoted"`: `"quoted"`,
	} {
		file := filepath.Join(dir, "secret")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, secret := range []config.Secret{{File: file}, {Credential: "secret"}} {
			if got, err := read(secret); got != want || err != nil {
				t.Errorf("%+v with %.40q is read as %.40q, %v", secret, text, got, err)
			}
		}
	}
	t.Setenv("SECRET", "password\r\n")
	if got, err := read(config.Secret{Env: "SECRET"}); got != "password" || err != nil {
		t.Errorf("a variable with a line end is read as %q, %v", got, err)
	}
	t.Setenv("SECRET", `"password"`)
	if got, err := read(config.Secret{Env: "SECRET"}); err == nil || !strings.Contains(err.Error(), "SECRET begins and ends with") || strings.Contains(err.Error(), "password") {
		t.Errorf("a variable in quotes is read as %q, %v", got, err)
	}
}
