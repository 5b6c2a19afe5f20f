// Package glob matches names against Redis glob patterns: * ? [a-z] [^a-z], and \ to escape a character.
//
// It uses the Shift-And algorithm, which takes linear time for every pattern. With backtracking, a client
// could occupy a CPU with a pattern that has many stars.
package glob
