package httpapi

import (
	"cmp"
	"errors"
	"net/url"
	"slices"
	"strconv"

	"github.com/semserver/semserver/internal/wire"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/server"
)

// infoBatch is how many semaphores a listing reads at once. Acquires can run between two batches.
const infoBatch = 100

// maxRows limits a page of holders, waiters or groups. JSON escapes some bytes with six characters, so a row can take
// 18 KiB. Encoding semaphore.MaxCount of those would need 100 MiB per read.
const maxRows = 200

// pageOptions returns the options for a page of holders, waiters or groups. A count above maxRows is lowered, as the
// commands do above their own limit.
func (r *request) pageOptions() []string {
	count, err := strconv.Atoi(r.query.Get("count"))
	if err == nil && count > maxRows {
		return append(r.options("cursor"), "count", strconv.Itoa(maxRows))
	}
	return r.options("cursor", "count") // the command rejects an invalid count
}

// link is the URL path of a semaphore. Clients need it because a key can contain bytes that are not UTF-8. The JSON
// string "name" loses such bytes, but the escaped path preserves them.
type link struct {
	Path string `json:"path"`
}

func linkTo(key string) link { return link{Path: "/v1/semaphores/" + url.PathEscape(key)} }

// page is the part of a listing that leads to the next one.
type page struct {
	// NextCursor is a string, because it can exceed JavaScript's integer range. The last page has none.
	NextCursor string `json:"next_cursor,omitempty"`
}

func newPage(next uint64) page {
	if next == 0 {
		return page{}
	}
	return page{NextCursor: strconv.FormatUint(next, 10)}
}

// convertAll converts the rows of a listing. It never returns nil, which JSON would show as null.
func convertAll[From, To any](rows []From, convert func(From) To) []To {
	converted := make([]To, len(rows))
	for i, row := range rows {
		converted[i] = convert(row)
	}
	return converted
}

type linkedSemaphore struct {
	wire.Semaphore
	link
}

func newLinkedSemaphore(info *semaphore.Info) linkedSemaphore {
	return linkedSemaphore{wire.NewSemaphore(info), linkTo(info.Name)}
}

func getSemaphore(r *request) response {
	reply := r.do("SEM.INFO")
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	return okResponse(newLinkedSemaphore(reply.Value.(*semaphore.Info)))
}

type linkedSummary struct {
	wire.Summary
	link
}

type semaphoreList struct {
	Semaphores []linkedSummary `json:"semaphores"`
	page
}

func listSemaphores(r *request) response {
	cursor := cmp.Or(r.query.Get("cursor"), "0")
	scan := append([]string{"SEM.SCAN", cursor}, r.options("match", "count")...)
	reply := r.session.Do(r.Context(), scan)[0]
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	found := reply.Value.(*semaphore.KeyPage)

	summaries := make([]linkedSummary, 0, len(found.Keys))
	for keys := range slices.Chunk(found.Keys, infoBatch) {
		var commands [][]string
		for _, key := range keys {
			commands = append(commands, []string{"SEM.INFO", key})
		}
		for _, reply := range r.session.Do(r.Context(), commands...) {
			if errors.Is(reply.Err, semaphore.ErrNoSemaphore) {
				continue // deleted since the scan
			}
			if reply.Err != nil {
				return errorResponse(reply.Err)
			}
			info := reply.Value.(*semaphore.Info)
			summaries = append(summaries, linkedSummary{wire.NewSemaphore(info).Summary, linkTo(info.Name)})
		}
	}
	return okResponse(semaphoreList{summaries, newPage(found.Next)})
}

type holderList struct {
	Holders []wire.Holder `json:"holders"`
	page
}

func listHolders(r *request) response {
	reply := r.do("SEM.HOLDERS", r.pageOptions()...)
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	found := reply.Value.(*semaphore.HolderPage)
	return okResponse(holderList{convertAll(found.Rows, wire.NewHolder), newPage(found.Next)})
}

type waiterList struct {
	Waiters []wire.Waiter `json:"waiters"`
	page
}

func listWaiters(r *request) response {
	reply := r.do("SEM.WAITERS", r.pageOptions()...)
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	found := reply.Value.(*semaphore.WaiterPage)
	return okResponse(waiterList{convertAll(found.Rows, wire.NewWaiter), newPage(found.Next)})
}

type groupList struct {
	Groups []wire.Group `json:"groups"`
	page
}

func listGroups(r *request) response {
	reply := r.do("SEM.GROUPS", r.pageOptions()...)
	if reply.Err != nil {
		return errorResponse(reply.Err)
	}
	found := reply.Value.(*semaphore.GroupPage)
	return okResponse(groupList{convertAll(found.Rows, wire.NewGroup), newPage(found.Next)})
}

// overview is all that the console shows about one semaphore. A listing is nil if the user may not read it.
type overview struct {
	Semaphore   linkedSemaphore `json:"semaphore"`
	Holders     []wire.Holder   `json:"holders,omitzero"`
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
		if slices.Contains(result.Permissions, listing) {
			commands = append(commands, append([]string{listing, r.key()}, r.pageOptions()...))
		}
	}

	for _, reply := range r.session.Do(r.Context(), commands...) {
		if reply.Err != nil {
			return errorResponse(reply.Err)
		}
		switch found := reply.Value.(type) {
		case *semaphore.HolderPage:
			result.Holders = convertAll(found.Rows, wire.NewHolder)
		case *semaphore.WaiterPage:
			result.Waiters = convertAll(found.Rows, wire.NewWaiter)
		case *semaphore.GroupPage:
			result.Groups = convertAll(found.Rows, wire.NewGroup)
		}
	}
	return okResponse(result)
}

type nodeList struct {
	Nodes []wire.Node `json:"nodes"`
}

func listNodes(r *request) response {
	members, err := r.session.Nodes()
	if err != nil {
		return errorResponse(err)
	}
	nodes := convertAll(members, func(m server.Member) wire.Node { return wire.Node(m) })
	return okResponse(nodeList{nodes})
}

type identity struct {
	User        string   `json:"user"`
	Mode        string   `json:"mode"`
	Anonymous   bool     `json:"anonymous"` // the request had no credentials
	Permissions []string `json:"permissions"`
}

func (s *Server) whoAmI(r *request) response {
	mode := "cluster"
	if s.cfg.RedisMode {
		mode = "redis"
	}
	return okResponse(identity{
		User:        r.session.User().Name,
		Mode:        mode,
		Anonymous:   !hasCredentials(r.Request),
		Permissions: r.permissions(r.query.Get("semaphore")),
	})
}

// permissions returns the commands and privileged options that the user may use on a semaphore. It never returns nil,
// which JSON would show as null.
func (r *request) permissions(key string) []string {
	return append([]string{}, r.session.Permissions(key)...)
}
