// Package repository checks the source tree: which package may import which, the links and flags in the
// documentation, the manifests that Dependabot updates, and the scripts in tools. It starts no server.
package repository
