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
	redactEvents(&history, r.permissions(r.key()))
	return okResponse(history)
}

// redactEvents removes what a user with these permissions could not have read from a listing.
func redactEvents(history *wire.History, permissions []string) {
	for i := range history.Events {
		e := &history.Events[i]
		listing := "sem.holders"
		if e.Waiting {
			listing = "sem.waiters"
		}
		if e.Holder != "" && !slices.Contains(permissions, listing) {
			e.EventHolder = wire.EventHolder{}
			e.Group = nil
		}
	}
	if !slices.Contains(permissions, "sem.groups") {
		aboutGroup := func(e wire.Event) bool { return e.Group != nil && e.Holder == "" }
		history.Events = slices.DeleteFunc(history.Events, aboutGroup)
		delete(history.OmittedEvents, wire.EventGroupChanged)
	}
}
