// Package flagonce rejects a flag that takes one value and is given twice. pflag would silently use the last value, so
// "semctl run --sem a --sem b" would run its job without a permit of a.
package flagonce
