// Package certreload holds a TLS certificate, its key and the trusted CAs, and reloads them when their files
// change. Build the tls.Config of each handshake from [Watcher.Current]. Existing connections are not affected.
package certreload
