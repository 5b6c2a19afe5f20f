//go:build !linux

package testserver

import "errors"

const unlimited = 1<<64 - 1

func limitFileSize(int, uint64) error { return errors.New("disk faults require Linux") }
