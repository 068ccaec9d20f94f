// Package web serves the page on which people watch and operate runs. It embeds the files that esbuild builds from web/src.
// These files contain no data: the page gets its data from the API, which authenticates the caller.
package web

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"mime"
	"net/http"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed dist
var dist embed.FS

const (
	index = "index.html"
	// AssetPath is the URL prefix of the page's scripts, styles and images.
	AssetPath = "/assets/"
)

// importers are the scripts that refer to other assets.
// A script's hash depends on the hashes of its imports, so list the imports first.
var importers = []string{"rare.js", "app.js"}

// policy is the Content-Security-Policy. The page may contact only its own server, and run only script files from that server.
const policy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; " +
	"frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// file is an embedded file that is ready to be served.
type file struct {
	mediaType string
	body      []byte
	gzipped   func() []byte // compresses the body on first use
	hash      string
}

// Handler serves the assets under AssetPath, and the page at every other path.
// An asset's name contains its hash, so browsers can cache the asset forever.
func Handler() http.Handler { return handler() }

// handler reads the files once for all servers of a process.
var handler = sync.OnceValue(newHandler)

func newHandler() http.Handler {
	entries, err := dist.ReadDir("dist")
	if err != nil {
		panic(err) // it is embedded
	}
	files, names := map[string]*file{}, []string{}
	add := func(name string, rename *strings.Replacer) {
		files[name] = read(name, rename)
		names = append(names, AssetPath+name, AssetPath+hashed(name, files[name].hash))
	}
	for _, entry := range entries {
		if entry.Name() != index && !slices.Contains(importers, entry.Name()) {
			add(entry.Name(), strings.NewReplacer())
		}
	}
	for _, name := range importers {
		add(name, strings.NewReplacer(names...))
	}
	page := read(index, strings.NewReplacer(names...))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asset, isAsset := strings.CutPrefix(r.URL.Path, AssetPath)
		if !isAsset {
			w.Header().Set("Content-Security-Policy", policy)
			w.Header().Set("Referrer-Policy", "same-origin")
			w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
			w.Header().Set("Cache-Control", "no-cache")
			page.write(w, r)
			return
		}
		name, hash := unhashed(asset)
		f := files[name]
		if f == nil {
			http.NotFound(w, r)
			return
		}
		// During a rolling upgrade, a page from another replica may ask for a different version of the asset. Cache only an exact match.
		w.Header().Set("Cache-Control", "no-cache")
		if hash == f.hash {
			w.Header().Set("Cache-Control", "public, max-age=31536000, immutable")
		}
		f.write(w, r)
	})
}

// read loads an embedded file, and uses rename to replace the asset names in it with their hashed names.
func read(name string, rename *strings.Replacer) *file {
	embedded, err := dist.ReadFile("dist/" + name)
	if err != nil {
		panic(err) // it is embedded
	}
	body := []byte(rename.Replace(string(embedded)))
	sum := sha256.Sum256(body)
	return &file{mediaType: mime.TypeByExtension(path.Ext(name)), body: body, hash: hex.EncodeToString(sum[:6]), gzipped: sync.OnceValue(func() []byte {
		var zipped bytes.Buffer
		writer, _ := gzip.NewWriterLevel(&zipped, gzip.BestCompression) // fails only for an invalid level
		_, _ = writer.Write(body)                                       // writing to memory cannot fail
		_ = writer.Close()
		return zipped.Bytes()
	})}
}

func (f *file) write(w http.ResponseWriter, r *http.Request) {
	header, body := w.Header(), f.body
	header.Set("Content-Type", f.mediaType)
	header.Set("Vary", "Accept-Encoding")
	header.Set("X-Content-Type-Options", "nosniff")
	etag := `"` + f.hash + `"`
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		header.Set("Content-Encoding", "gzip")
		body, etag = f.gzipped(), `"`+f.hash+`-gzip"`
	}
	header.Set("ETag", etag)
	if r.Header.Get("If-None-Match") == etag {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	header.Set("Content-Length", strconv.Itoa(len(body)))
	if r.Method != http.MethodHead {
		_, _ = w.Write(body) // the client has gone if this fails
	}
}

// hashed is the name of a file with its hash: app.js becomes app-5f2c….js.
func hashed(name, hash string) string {
	extension := path.Ext(name)
	return strings.TrimSuffix(name, extension) + "-" + hash + extension
}

func unhashed(name string) (original, hash string) {
	extension := path.Ext(name)
	original, hash, _ = strings.Cut(strings.TrimSuffix(name, extension), "-")
	return original + extension, hash
}
