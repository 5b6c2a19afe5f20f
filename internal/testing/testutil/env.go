package testutil

import (
	"os"
	"strconv"
	"testing"
)

// EnvUint returns the value of an environment variable, such as a seed, or fallback if it is not set.
func EnvUint(t testing.TB, variable string, fallback uint64) uint64 {
	t.Helper()
	text := os.Getenv(variable)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("%s: %v", variable, err)
	}
	return n
}
