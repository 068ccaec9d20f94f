// Package contexts reads and writes replictl's config file. The file holds contexts (named sets of settings), and names the
// current context. It may contain tokens, so only its owner can read it. "replicore dev" keeps its contexts in a second file,
// and never changes the user's file.
package contexts

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"gopkg.in/yaml.v3"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/textfile"
)

// Dev is the name of the context for the most recently started "replicore dev".
const Dev = "replicore-dev"

// variable is the environment variable that overrides the path of the file.
const variable = "RCTL_CONFIG"

// File is the content of replictl's config file.
type File struct {
	Current  string             `yaml:"current,omitempty"`
	Contexts map[string]Context `yaml:"contexts,omitempty"`
}

// Context is one set of settings.
type Context struct {
	Server  string `yaml:"server,omitempty" json:"server"`
	Cluster string `yaml:"cluster,omitempty" json:"cluster,omitempty"`
	Output  string `yaml:"output,omitempty" json:"output,omitempty"`
	CAFile  string `yaml:"ca_file,omitempty" json:"ca_file,omitempty"`
	Token   string `yaml:"token,omitempty" json:"-"`
}

// Path returns the path of this user's file.
func Path() (string, error) {
	if path := os.Getenv(variable); path != "" {
		return path, nil
	}
	folder, err := os.UserConfigDir()
	if err != nil {
		return "", fmt.Errorf("find replictl's contexts file: %w; set its path in %s", err, variable)
	}
	return filepath.Join(folder, "replictl", "config.yaml"), nil
}

// Read reads the file. It returns no contexts if the file does not exist, or path is "".
func Read(path string) (File, error) {
	file := File{}
	text, err := textfile.ReadFile(path, textfile.MaxSize)
	if errors.Is(err, fs.ErrNotExist) || path == "" {
		return file, nil
	}
	if err != nil {
		return file, fmt.Errorf("read the contexts: %w", err)
	}
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&file); err != nil && !errors.Is(err, io.EOF) {
		return file, fmt.Errorf("read %s: %w", path, err)
	}
	return file, nil
}

// Write replaces the file atomically. If path is a link, it replaces the link's target.
func (f File) Write(path string) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("write the contexts: %w", err)
		}
	}()
	text, err := yaml.Marshal(f)
	if err != nil {
		return err
	}
	if target, err := filepath.EvalSymlinks(path); err == nil {
		path = target
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return atomicfile.Write(path, text, 0o600)
}

// Set creates or replaces a context.
func (f *File) Set(name string, context Context) {
	if f.Contexts == nil {
		f.Contexts = map[string]Context{}
	}
	f.Contexts[name] = context
}
