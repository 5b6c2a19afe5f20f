// Package loglimit limits how often a warning is logged. Use it for every warning that a client can cause, because a
// client could otherwise fill the operator's disk and bury the lines that matter.
package loglimit
