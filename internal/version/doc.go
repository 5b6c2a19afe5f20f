// Package version reports the version of semserver and semctl.
//
// The Makefile, the Dockerfile and .goreleaser.yaml set it at link time:
//
//	go build -ldflags "-X github.com/semserver/semserver/internal/version.release=v1.2.3" ./cmd/semctl
//
// Other builds, such as those of go install, report the module version or the commit.
package version
