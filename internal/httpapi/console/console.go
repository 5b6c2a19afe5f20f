package console

import (
	"bytes"
	"crypto/sha256"
	_ "embed" // for go:embed
	"fmt"
	"net/http"
	"time"
)

// contentSecurityPolicy forbids other hosts, inline code, framing and assignments to innerHTML.
const contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
	"connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; " +
	"require-trusted-types-for 'script'"

var (
	//go:embed assets/index.html
	page []byte
	//go:embed assets/console.js
	script []byte
	//go:embed assets/console.css
	style []byte
	//go:embed assets/icon.svg
	icon []byte
)

// Register adds the console to mux: the page at / and its files under /assets/.
func Register(mux *http.ServeMux) {
	mux.Handle("GET /{$}", file(page, "text/html; charset=utf-8"))
	mux.Handle("GET /assets/console.js", file(script, "text/javascript; charset=utf-8"))
	mux.Handle("GET /assets/console.css", file(style, "text/css; charset=utf-8"))
	mux.Handle("GET /assets/icon.svg", file(icon, "image/svg+xml"))
}

// file serves content. Browsers revalidate it on every load, so an upgrade takes effect at once.
func file(content []byte, contentType string) http.HandlerFunc {
	etag := fmt.Sprintf(`"%x"`, sha256.Sum256(content))
	return func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Type", contentType)
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-cache")
		h.Set("ETag", etag)

		// Send the whole file. A request for thousands of ranges would cost far more, and needs no login.
		r.Header.Del("Range")
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
}
