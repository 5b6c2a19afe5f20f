// Semserver is a distributed semaphore server that speaks the Redis protocol.
//
// This package only reads the configuration and connects the other packages. Each setting is defined once, as a flag
// in flags.go. Most flags write directly into the Config of the package that uses and validates the setting. The
// environment variables, the keys of the configuration file, --help and docs/reference/configuration.md are all derived
// from the flags.
//
// Startup (app.go) has four steps, and shutdown reverses them:
//
//  1. Check that the client addresses are free, so that a port conflict is reported before any data is touched.
//  2. Serve HTTP, so that probes get a response while a large data directory loads.
//  3. Open the backend: a cluster node, or a connection to Redis (backend.go).
//  4. Listen for clients. Their requests wait until the backend is ready.
//
// SIGHUP reads the files again (reload.go). reloadConfig applies the settings that can change without a restart.
//
// To add a setting, add a field to the owning package's Config and a line to flags.go. Then run
//
//	go test ./cmd/semserver -run TestReference -update
package main
