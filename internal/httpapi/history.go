package httpapi

import (
	"slices"

	"github.com/semserver/semserver/internal/wire"
)

// heaviestGroups is how many groups a history names.
const heaviestGroups = 20

func (s *Server) getHistory(r *request) response {
	if err := r.runner.Authorize("SEM.INFO", r.key()); err != nil {
		return errorResponse(err)
	}
	history := s.cfg.History.Of(r.key())
	permissions := r.permissions(r.key())
	redactEvents(&history, permissions)
	if slices.Contains(permissions, "sem.groups") {
		groups, complete := s.cfg.Exporter.Groups.Heaviest(r.key(), heaviestGroups)
		history.HeaviestGroups = convertAll(groups, wire.NewGroupTally)
		history.GroupsOverflow = !complete
	}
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
