package httpapi

import (
	"slices"

	"github.com/semserver/semserver/internal/wire"
)

func (s *Server) getHistory(r *request) response {
	if err := r.runner.Authorize("SEM.INFO", r.key()); err != nil {
		return errorResponse(err)
	}
	history := s.cfg.History.Of(r.key())
	history.Events = redactEvents(history.Events, r.permissions(r.key()))
	return okResponse(history)
}

// redactEvents removes what a user with these permissions could not have read from a listing. It modifies events.
func redactEvents(events []wire.Event, permissions []string) []wire.Event {
	if !slices.Contains(permissions, "sem.holders") {
		for i, e := range events {
			if e.Holder != "" {
				events[i] = wire.Event{TimeMS: e.TimeMS, Type: e.Type, User: e.User}
			}
		}
	}
	if !slices.Contains(permissions, "sem.groups") {
		aboutGroup := func(e wire.Event) bool { return e.Group != nil && e.Holder == "" }
		events = slices.DeleteFunc(events, aboutGroup)
	}
	return events
}
