//go:build !linux

package diskfault

import "errors"

// AttachThread fails, because it requires Linux.
func (d *Disk) AttachThread() error { return errors.New("disk faults require Linux") }
