package session

import (
	"time"

	"github.com/semserver/semserver/internal/backupfile"
	"github.com/semserver/semserver/semaphore"
)

// Observer receives replies, revoked grants, backups and restores. Its methods are called concurrently and must not block.
type Observer interface {
	// Replied reports a reply of the backend. A queued Acquire is reported twice: when it is queued, and when its
	// wait ends. waited is positive in that second report, and 0 in all others.
	Replied(c semaphore.Client, request semaphore.Request, reply semaphore.Reply, waited time.Duration)
	// Revoked reports a grant that did not reach its client.
	Revoked(c semaphore.Client, key string, g *semaphore.Grant)
	// BackedUp reports a backup that was sent completely.
	BackedUp(c semaphore.Client, backup backupfile.Summary)
	// Restored reports a backup that has replaced the semaphores.
	Restored(c semaphore.Client, backup backupfile.Summary, force bool)
}

func (s *Session) observe(request semaphore.Request, reply semaphore.Reply, waited time.Duration) {
	if o := s.service.cfg.Observer; o != nil {
		o.Replied(s.Identity(), request, reply, waited)
	}
}
