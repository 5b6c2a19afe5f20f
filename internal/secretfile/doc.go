// Package secretfile reads the server's passwords and its cluster secret from files.
//
// A secret is the first line of its file, without the line ending. The package never trims or skips anything else,
// because clients and other nodes read copies of the file, and must get the same bytes. If those bytes are probably not
// what the file's author meant, it returns an error that names the cause. No error contains the secret.
package secretfile
