package provision

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/replicante-io/playbooks/cmd/internal/setup"
	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/internal/ca"
	"github.com/replicante-io/playbooks/internal/textfile"
)

func readFile(path string) ([]byte, error) { return textfile.ReadFile(path, textfile.MaxSize) }

// file is a file to write.
type file struct {
	path    string
	content []byte
	mode    fs.FileMode
	what    string // for the report; a file without it is reported only if it replaces another
}

// write writes the files in order, each atomically. A file that it replaces stays as PATH.old-N.
func (e effects) write(files ...file) error {
	for _, f := range files {
		switch before, err := readFile(f.path); {
		case errors.Is(err, fs.ErrNotExist) || e.gone[filepath.Dir(f.path)]:
			if err := e.do("write "+f.path, func() error { return e.create(f) }); err != nil {
				return err
			}
		case err != nil:
			return err
		case !bytes.Equal(before, f.content):
			old := backupName(f.path)
			if err := e.do("replace "+f.path+", and keep the former file as "+filepath.Base(old), func() error { return e.replace(f, before, old) }); err != nil {
				return err
			}
		case f.what != "" && !e.dry:
			setup.Report(e.out, "kept", f.path, f.what)
		}
	}
	return nil
}

func (e effects) create(f file) error {
	if err := ca.MakeDirectory(filepath.Dir(f.path)); err != nil {
		return err
	}
	if err := ca.WriteFile(f.path, f.content, f.mode); err != nil {
		return err
	}
	if f.what != "" {
		setup.Report(e.out, "wrote", f.path, f.what)
	}
	return nil
}

// replace keeps the file's owner and mode, but never lets everybody read a secret.
func (e effects) replace(f file, before []byte, old string) error {
	if err := atomicfile.Write(old, before, 0o600); err != nil {
		return err
	}
	info, err := os.Stat(f.path)
	if err == nil && f.mode&0o007 == 0 {
		err = os.Chmod(f.path, info.Mode().Perm()&^0o007)
	}
	if err != nil {
		return err
	}
	f.what = cmp.Or(f.what, "replaced") + "; the former file is " + filepath.Base(old)
	return e.create(f)
}

// backupName returns the first unused name of the form PATH.old-N.
func backupName(path string) string { return atomicfile.UnusedName(path + ".old") }

// issuingFiles returns the files of an issuing authority in dir.
func issuingFiles(authority *ca.Authority, dir string, keyMode fs.FileMode) ([]file, error) {
	chain, key, err := authority.PEM()
	return []file{
		{path: filepath.Join(dir, ca.IssuingKey), content: key, mode: keyMode},
		{path: filepath.Join(dir, ca.RootCertificate), content: ca.EncodeCertificates(authority.Root()), mode: 0o644},
		{path: filepath.Join(dir, ca.IssuingCertificate), content: chain, mode: 0o644},
	}, err
}
