package httpapi

import (
	"cmp"
	"slices"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
)

// overview is all that the console shows about one semaphore. A listing is nil if the user may not read it.
type overview struct {
	Semaphore   linkedSemaphore `json:"semaphore"`
	Holders     []holder        `json:"holders,omitzero"`
	Waiters     []wire.Waiter   `json:"waiters,omitzero"`
	Groups      []wire.Group    `json:"groups,omitzero"` // also nil if there are none
	Permissions []string        `json:"permissions"`
}

func getOverview(r *request) response {
	reply := r.do("SEM.INFO")
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	info := reply.Value.(*semaphore.Info)
	result := overview{Semaphore: newLinkedSemaphore(info), Permissions: r.permissions(r.key())}

	// Request only the listings that the user may read. Redis mode would reject SEM.GROUPS, but it reports no groups.
	listings := []string{"sem.holders", "sem.waiters"}
	if info.Groups > 0 {
		listings = append(listings, "sem.groups")
	}
	var commands [][]string
	for _, listing := range listings {
		if !slices.Contains(result.Permissions, listing) {
			continue
		}
		command := append([]string{listing, r.key()}, r.pageOptions()...)
		if listing == "sem.holders" {
			command = append(command, "DETAILS")
		}
		commands = append(commands, command)
	}

	for _, reply := range r.runner.Run(r.Context(), commands...) {
		if reply.Err != nil {
			return errorResponse(reply.Err)
		}
		switch found := reply.Value.(type) {
		case *semaphore.HolderPage:
			rows := found.Rows[:min(len(found.Rows), r.pageSize())] // a scan in Redis can exceed its count
			result.Holders = convertAll(rows, newHolder)
		case *semaphore.WaiterPage:
			result.Waiters = convertAll(found.Rows, wire.NewWaiter)
		case *semaphore.GroupPage:
			rows, err := blockedGroupsFirst(r, found)
			if err != nil {
				return errorResponse(err)
			}
			result.Groups = convertAll(rows, wire.NewGroup)
		}
	}
	return okResponse(result)
}

// blockedGroupsFirst returns one page of groups, given the first page of SEM.GROUPS. It sorts the groups by their
// number of waiters, and then by the time until their next possible grant, both descending.
//
// SEM.GROUPS lists the oldest groups first. With thousands of tenants, a group that waits at its limit or is in debt is
// rarely on the first page. So this function reads up to searchPages more pages.
func blockedGroupsFirst(r *request, first *semaphore.GroupPage) ([]semaphore.GroupRow, error) {
	rows := slices.Clone(first.Rows)
	next := first.Next
	for range searchPages {
		if next == 0 {
			break
		}
		reply := r.do("SEM.GROUPS", largestPageAt(next)...)
		if reply.Err != nil {
			return nil, reply.Err
		}
		more := reply.Value.(*semaphore.GroupPage)
		for _, row := range more.Rows {
			if row.Waiters > 0 || row.NextStart > 0 {
				rows = append(rows, row)
			}
		}
		next = more.Next
	}

	slices.SortStableFunc(rows, func(a, b semaphore.GroupRow) int {
		return cmp.Or(cmp.Compare(b.Waiters, a.Waiters), cmp.Compare(b.NextStart, a.NextStart))
	})
	return rows[:min(len(rows), r.pageSize())], nil
}
