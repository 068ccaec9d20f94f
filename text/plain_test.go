package text

import (
	"io/fs"
	"os"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestAMessageKeepsItsReleasedTextAndItsExplanationIsPlain(t *testing.T) {
	for _, c := range []struct{ code, key, released, plain string }{
		{record.CodeFailed, "message", "nobody knows whether a stop is safe", "cannot tell whether the node is safe to stop"},
		{record.CodeHealthLost, "status_reason", "after_start is owed, and is tried again: exit 1", "has failed, and will be retried: exit 1"},
		{record.CauseStatus, "status_reason", "its leader db-1 cannot be asked: EOF", "its leader db-1 cannot be queried: EOF"},
		{record.CodeFailed, "message", "this is a Sentinel; write its server into datastore.address, and it into datastore.sentinel",
			"\n  Write the Redis server's address"},
	} {
		got := ForError(&record.Error{Code: c.code, Data: record.Document{"step": "s", "status": "UNHEALTHY", c.key: c.released}})
		if !strings.Contains(got.Message, c.released) || got.Data[c.key] != c.released {
			t.Errorf("want %q in the message and the data; got %q and %v", c.released, got.Message, got.Data)
		}
		if !strings.Contains(got.Explanation.String(), c.plain) {
			t.Errorf("want %q in the explanation; got %q", c.plain, got.Explanation)
		}
	}
}

func TestRewordingTwiceChangesNothing(t *testing.T) {
	for _, p := range plainPhrases {
		if once := Plain(p.released); once != p.plain || Plain(once) != once {
			t.Errorf("%q: want %q both times; got %q, then %q", p.released, p.plain, once, Plain(once))
		}
	}
}

func TestEveryRewordedPhraseOccursInASourceFile(t *testing.T) {
	var sources strings.Builder
	root := os.DirFS("..")
	for _, dir := range []string{"agent", "api", "controller", "internal", "membership", "playbook", "record", "store", "text/event_phrases.go"} {
		err := fs.WalkDir(root, dir, func(path string, _ fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
				return err
			}
			source, err := fs.ReadFile(root, path)
			sources.Write(source)
			if strings.HasPrefix(path, "agent/internal/installer/") { // these messages begin with the installer's name
				sources.WriteString(strings.ReplaceAll(string(source), `"%s `, `"apt `))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, p := range plainPhrases {
		if !strings.Contains(sources.String(), p.released) {
			t.Errorf("no source file contains %q; a released message must keep its text", p.released)
		}
	}
}
