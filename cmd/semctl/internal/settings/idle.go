package settings

import (
	"context"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/semaphore"
)

// The first resize of a semaphore that an acquire has created removes its idle time, so that the change lasts. The server
// does that even if the idle time comes from a template, whose author wants unused semaphores to go. One resize of many
// semaphores could then fill the server with single-use names. So a Resize repeats each idle time that is not a default.
//
// SEM.INFO does not say where an idle time comes from. One that equals a default is left to the server, which keeps it
// if it was set by a create or a resize.

// mayMakePermanent reports whether r lets the server decide on the idle time of a semaphore that has one.
func (r Resize) mayMakePermanent(info client.Info) bool {
	idle := info.Settings.Idle
	if r.Settings.Idle != nil || idle == nil {
		return false
	}
	return *idle == r.defaultIdle || *idle == semaphore.CrowdedIdle
}

// settingsFor returns the settings to send for a semaphore.
func (r Resize) settingsFor(info client.Info) client.Settings {
	settings := r.Settings
	if settings.Idle == nil && !r.mayMakePermanent(info) {
		settings.Idle = info.Settings.Idle
	}
	return settings
}

// confirmPermanent clears diff.Permanent if the server has kept the idle time. The change has been made, so a failure to
// read it back is no error.
func (s *Server) confirmPermanent(ctx context.Context, diff Diff) Diff {
	if !diff.Permanent {
		return diff
	}
	info, err := s.client.Info(ctx, diff.Name)
	if err == nil && info.Settings.Idle != nil {
		diff.Permanent = false
	}
	return diff
}
