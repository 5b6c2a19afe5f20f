// Package filewatch reloads files when their contents change. A [Watcher] does that for any files, such as ACLs, and a
// [Certificate] for those of TLS.
//
// It polls, because file system events miss changes on network drives and in Kubernetes secret volumes, which
// swap a symlink. New contents are applied only after two polls agree, so a file that is being written is skipped.
// If the new contents are invalid, the previous ones stay in effect.
package filewatch
