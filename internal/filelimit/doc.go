// Package filelimit tells how many files the process can open, so that a server can accept fewer connections than that.
package filelimit
