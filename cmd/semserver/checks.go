package main

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
)

const minBufferBytes = 1 << 20 // with less, a few ordinary pipelines would disconnect each other

// checkGrafanaURL accepts only a URL that the console can show to every user as a link.
func (c *config) checkGrafanaURL() error {
	if c.grafanaURL == "" {
		return nil
	}
	link, err := url.Parse(c.grafanaURL)
	isWeb := err == nil && link.Host != "" && (link.Scheme == "http" || link.Scheme == "https")
	if !isWeb {
		return errors.New("--grafana-url must be an http or https URL, such as https://grafana.example.com/d/semserver")
	}
	if link.User != nil {
		return errors.New("--grafana-url must not contain a user or a password, because every user of the console sees it")
	}
	return nil
}

func (c *config) checkBufferLimit() error {
	if *c.maxBufferBytes < minBufferBytes {
		return fmt.Errorf("--max-buffer-bytes must be at least 1MiB, not %d bytes", *c.maxBufferBytes)
	}
	return nil
}

// checkAddresses checks that clients can connect, and that no two flags have the same address.
func (c *config) checkAddresses() error {
	if c.listen == "" && c.tlsListen == "" && c.unix == "" {
		return errors.New("no address for clients; set --listen, --tls-listen or --unix")
	}

	addresses := []struct{ flag, addr string }{
		{"--listen", c.listen},
		{"--tls-listen", c.tlsListen},
		{"--http", c.http},
		{"--https", c.https},
		{"--peer-listen", c.cluster.PeerListen},
	}
	usedBy := map[string]string{}
	for _, a := range addresses {
		if a.addr == "" || hasEphemeralPort(a.addr) {
			continue
		}
		if other, used := usedBy[a.addr]; used {
			return fmt.Errorf("%s and %s are both %s", other, a.flag, a.addr)
		}
		usedBy[a.addr] = a.flag
	}
	return nil
}

// checkCreatedPath rejects a path that starts with syntax for a shell or a template, such as ~/data, $HOME/data or
// "/data" with its quotes. Such a path is relative, so a start in another directory would begin without the data.
// The paths of files that the server only reads need no check, because a missing file is an error.
func (c *config) checkCreatedPath(flag, path string) error {
	const syntax = `~$%{"' `
	if strings.IndexAny(path, syntax) != 0 {
		return nil
	}

	problem := fmt.Errorf("%s: %q starts with %q, which the server takes literally; write the full path", c.sourceOf(flag), path, path[:1])

	// With the path that was meant, the node would start empty, and grant permits that are still held.
	info, err := os.Stat(path)
	if err != nil || !info.IsDir() {
		return problem
	}
	existing, _ := filepath.Abs(path) // Stat has just used the working directory
	return fmt.Errorf("%w, and move the existing data there from %s", problem, existing)
}
