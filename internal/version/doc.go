// Package version reports the version of semserver and semctl.
//
// The Makefile, the Dockerfile and .goreleaser.yaml set it at link time:
//
//	go build -ldflags "-X github.com/semserver/semserver/internal/version.release=v1.2.3" ./cmd/semctl
//
// Other builds report what the go command has recorded: a tag, or a commit. It records neither for a source archive, in
// a linked Git worktree or with -buildvcs=false. Such a build still names the release that its source leads to.
package version
