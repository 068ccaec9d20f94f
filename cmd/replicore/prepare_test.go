package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestAPasswordFromAFileIsEscapedInTheURL(t *testing.T) {
	file := filepath.Join(t.TempDir(), "password")
	if err := os.WriteFile(file, []byte("\ufeffa@b:c/d+e f%\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const want = "mongodb://user:a%40b%3Ac%2Fd%2Be%20f%25@a:1,b:2/"
	if got, err := withPassword(prepareCommand(), "mongodb://user@a:1,b:2/", file); got != want || err != nil {
		t.Errorf("want %s; got %s, %v", want, got, err)
	}
	if _, err := withPassword(prepareCommand(), want, file); err == nil {
		t.Error("want two passwords refused")
	}
}
