// Package recorded lets a test check a driver's judgement without a server. A test with the outside tag records the answers of real
// servers with Save. A table test reads them with Load, passes them to the driver's judging functions, and checks the facts with Want.
package recorded

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// recording is the content of a file in testdata.
type recording[T any] struct {
	Server  string `json:"server"` // the product and version that gave the answers
	Answers T      `json:"answers"`
}

func path(name string) string { return filepath.Join("testdata", name+".json") }

// Load returns the answers in testdata/NAME.json. Each call returns a new copy, so the caller may change it.
// The test fails if the file has a field that T lacks, because such a recording is out of date.
func Load[T any](t testing.TB, name string) T {
	t.Helper()
	data, err := os.ReadFile(path(name))
	if err != nil {
		t.Fatal(err)
	}
	return decode[T](t, name, data)
}

func decode[T any](t testing.TB, name string, data []byte) T {
	t.Helper()
	var r recording[T]
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(&r); err != nil {
		t.Fatalf("decode %s: %v", path(name), err)
	}
	return r.Answers
}

// Save writes the answers to testdata/NAME.json if UPDATE=1 is set in the environment. The server argument names the product and its
// version. The replacements are pairs of old and new text. Use them to remove random ports, host names and paths from the recording.
//
// With or without UPDATE, Save returns the answers as Load would read them. Only exported fields are recorded.
func Save[T any](t testing.TB, name, server string, answers T, replacements ...string) T {
	t.Helper()
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	if err := encoder.Encode(recording[T]{server, answers}); err != nil {
		t.Fatalf("encode %s: %v", path(name), err)
	}
	data := []byte(strings.NewReplacer(replacements...).Replace(encoded.String()))
	saved := decode[T](t, name, data)
	if os.Getenv("UPDATE") != "1" {
		return saved
	}
	if err := os.MkdirAll(filepath.Dir(path(name)), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path(name), data, 0o644); err != nil {
		t.Fatal(err)
	}
	return saved
}

// Port returns the replacements for Save that turn a random port into a fixed port. They match the port only after a separator, so
// that the same digits inside an ID or a log position stay unchanged.
func Port(random string, fixed int) (replacements []string) {
	for _, before := range []string{":", "port=", `port": "`, `port": `, `Port": `} {
		replacements = append(replacements, before+random, before+strconv.Itoa(fixed))
	}
	return replacements
}
