// Package filewatch reloads files, such as certificates and ACLs, when their contents change.
//
// It polls, because file system events miss changes on network drives and in Kubernetes secret volumes, which
// swap a symlink. New contents are applied only after two polls agree, so a file that is being written is skipped.
// If the new contents are invalid, the previous ones stay in effect.
package filewatch
