// Package tools tests the scripts in the repository's tools directory.
package tools
