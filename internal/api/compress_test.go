package api_test

import (
	"compress/gzip"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestLargeResponsesAreCompressedIfTheClientAcceptsGzip(t *testing.T) {
	p, h := leading(t)
	names := make([]string, 2000)
	for i := range names {
		names[i] = fmt.Sprint("redis-", i+1)
	}
	p.Nodes("demo", names...)
	id := started(t, h)
	path := "/api/v1/runs/" + id + "/grid"
	plain := ok(t, call(t, h, "GET", path, ""), 200)
	small := ok(t, call(t, h, "GET", path, "", "Accept-Encoding", "gzip, deflate, br, zstd"), 200)
	if plain.header.Get("Content-Encoding") != "" || small.header.Get("Content-Encoding") != "gzip" || len(small.body) > len(plain.body)/3 {
		t.Fatalf("%d bytes %v, then %d bytes %v", len(plain.body), plain.header, len(small.body), small.header)
	}
	reader, err := gzip.NewReader(strings.NewReader(small.body))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(reader); err != nil || string(text) != plain.body {
		t.Errorf("it is another answer: %v", err)
	}
	for _, a := range []answer{plain, small} {
		cached := ok(t, call(t, h, "GET", path, "", "If-None-Match", `"other", `+a.header.Get("ETag"), "Accept-Encoding", "gzip"), 304)
		if cached.body != "" || a.header.Get("ETag") == "" {
			t.Errorf("want an ETag, and no body for it; got %q %v", cached.body, cached.header)
		}
	}
	if plain.header.Get("ETag") == small.header.Get("ETag") {
		t.Error("other bytes have the same ETag")
	}
	ok(t, call(t, h, "GET", path, "", "If-None-Match", `"other"`), 200)
	if a := ok(t, call(t, h, "GET", "/api/v1/leader", "", "Accept-Encoding", "gzip"), 200); a.header.Get("Content-Encoding") != "" {
		t.Error("an answer of some bytes is compressed")
	}
	if a := ok(t, call(t, h, "GET", "/openapi.json", "", "Accept-Encoding", "gzip"), 200); a.header.Get("Content-Encoding") != "gzip" {
		t.Error("the description is not compressed")
	}
}
