package console

import (
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
)

func get(t *testing.T, path, etag string) *httptest.ResponseRecorder {
	t.Helper()
	mux := http.NewServeMux()
	Register(mux)
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil)
	r.Header.Set("If-None-Match", etag)
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, r)
	return w
}

func TestPageHasStrictPolicy(t *testing.T) {
	got := get(t, "/", "").Header().Get("Content-Security-Policy")
	if !strings.HasPrefix(got, "default-src 'none';") || strings.Contains(got, "unsafe") {
		t.Errorf("got policy %q, want default-src 'none' and no unsafe source", got)
	}
}

func TestBundleHasLicenses(t *testing.T) {
	bundle := get(t, "/assets/console.js", "").Body.String()
	for _, library := range []string{"preact", "uplot"} {
		if !strings.Contains(bundle, "/*! "+library+"\n\nThe MIT License") {
			t.Errorf("the bundle lacks the license of %s", library)
		}
	}
}

func TestLinkedFilesAreServedAndRevalidated(t *testing.T) {
	index := get(t, "/", "")
	links := regexp.MustCompile(`(?:src|href)="([^"]+)"`).FindAllStringSubmatch(index.Body.String(), -1)
	if len(links) == 0 {
		t.Fatal("the page links to no files")
	}
	for _, link := range links {
		path := "/" + link[1]
		first := get(t, path, index.Header().Get("ETag"))
		if first.Code != http.StatusOK {
			t.Errorf("%s with another file's ETag: got status %d, want 200", path, first.Code)
		}
		if got := get(t, path, first.Header().Get("ETag")).Code; got != http.StatusNotModified {
			t.Errorf("%s with its own ETag: got status %d, want 304", path, got)
		}
	}
}
