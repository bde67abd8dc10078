// Package console serves the web console: the files in web/, as they are in the repository, and a stream that reports changes.
//
// The scripts sign calls of AWS's APIs and the service keyward in the browser, so this package needs neither
// operations nor secrets. README.md explains how a page is made.
//
// Pages read again when the stream reports a change, because each read has a durable event. Only the overview's chart of calls polls.
package console

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"embed"
	"encoding/hex"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

//go:embed web
var web embed.FS

// headers keep other websites out, and scripts that are not ours. trusted-types allows one policy, which the parser of XML answers
// needs.
var headers = map[string]string{
	"Cache-Control": "no-cache", // browsers ask whether the file is still the same
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; " +
		"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types xml",
	"Cross-Origin-Opener-Policy":   "same-origin",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "no-referrer",
	"X-Content-Type-Options":       "nosniff",
}

const index = "index.html"

var mediaTypes = map[string]string{
	".html": "text/html; charset=utf-8", ".css": "text/css; charset=utf-8", ".js": "text/javascript; charset=utf-8", ".svg": "image/svg+xml",
}

// Handler serves everything below /console/.
func Handler(changes *Changes) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /console/changes", changes)
	mux.HandleFunc("GET /console/", serveFile)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for name, value := range headers {
			w.Header().Set(name, value)
		}
		mux.ServeHTTP(w, r)
	})
}

// file is an embedded file, ready to be sent.
type file struct {
	plain, compressed []byte
	mediaType, tag    string
}

// files returns the files by their paths below web/. It compresses them when the first browser asks.
var files = sync.OnceValue(func() map[string]file {
	all := map[string]file{}
	err := fs.WalkDir(web, "web", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || mediaTypes[path.Ext(name)] == "" {
			return err
		}
		plain, err := web.ReadFile(name)
		all[strings.TrimPrefix(name, "web/")] = prepare(name, plain)
		return err
	})
	if err != nil {
		panic(err) // the files are part of the program
	}
	return all
})

// version is part of the addresses of all files but the page, so that browsers load each file only once.
var version = sync.OnceValue(func() string {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(files())) {
		hash.Write([]byte(name + files()[name].tag))
	}
	return hex.EncodeToString(hash.Sum(nil)[:8])
})

// reference finds files that a page or script needs at once. Scripts that it imports later are not among them.
var reference = regexp.MustCompile(`(?:href|src)="([^"]+)"|(?m:^(?:import|export) .*'(\..+)'$)`)

// needs returns the files that browsers load for the page, in the order in which they find them.
func needs(all map[string]file) []string {
	names := []string{index}
	for n := 0; n < len(names); n++ {
		for _, m := range reference.FindAllSubmatch(all[names[n]].plain, -1) {
			if name := path.Join(path.Dir(names[n]), string(m[1])+string(m[2])); !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	return names
}

var address = regexp.MustCompile(`(href|src)="`)

// page is index.html with the addresses of its files. It also lists the scripts that it needs, so that browsers load them at once, and not
// one after the other as they import each other.
var page = sync.OnceValue(func() file {
	plain := address.ReplaceAll(files()[index].plain, []byte(`${0}`+version()+"/"))
	head, body, _ := bytes.Cut(plain, []byte("</head>"))
	list := bytes.NewBuffer(slices.Clone(head))
	for _, name := range needs(files()) {
		if path.Ext(name) == ".js" {
			fmt.Fprintf(list, "  <link rel=\"modulepreload\" href=\"%s/%s\">\n", version(), name)
		}
	}
	return prepare(index, slices.Concat(list.Bytes(), []byte("</head>"), body))
})

func prepare(name string, plain []byte) file {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, _ = w.Write(plain) // a Buffer never fails
	_ = w.Close()
	hash := sha256.Sum256(plain)
	return file{plain, compressed.Bytes(), mediaTypes[path.Ext(name)], `"` + hex.EncodeToString(hash[:16]) + `"`}
}

func serveFile(w http.ResponseWriter, r *http.Request) {
	of, name, versioned := strings.Cut(strings.TrimPrefix(r.URL.Path, "/console/"), "/")
	f, ok := files()[name]
	if of == "" && !versioned {
		f, ok = page(), true
	}
	if !ok || name == index {
		http.NotFound(w, r)
		return
	}
	if of == version() { // a page of another version gets files that it must not keep
		w.Header().Set("Cache-Control", "max-age=31536000, immutable")
	}
	w.Header().Set("Content-Type", f.mediaType)
	w.Header().Set("ETag", f.tag)
	w.Header().Set("Vary", "Accept-Encoding")
	content := f.plain
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		content = f.compressed
	}
	http.ServeContent(w, withoutRange(r), "", time.Time{}, bytes.NewReader(content))
}

// withoutRange returns a request for the whole file. Browsers need no ranges of these files, and an
// unauthenticated client could list enough of them to keep Go 1.26.8 busy (GO-2026-6609).
func withoutRange(r *http.Request) *http.Request {
	whole := r.Clone(r.Context())
	whole.Header.Del("Range")
	return whole
}
