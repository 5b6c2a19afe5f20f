package httpapi

import (
	"slices"
	"strconv"

	"github.com/semserver/semserver/semaphore"
)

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

// pageSize returns the number of rows that pageOptions asks for.
func (r *request) pageSize() int {
	count, err := strconv.Atoi(r.query.Get("count"))
	if err != nil {
		return semaphore.DefaultCount
	}
	return min(count, maxRows)
}

// largestPageAt returns the options that continue a listing with as many rows as a command allows.
func largestPageAt(cursor uint64) []string {
	return []string{"cursor", strconv.FormatUint(cursor, 10), "count", strconv.Itoa(semaphore.MaxCount)}
}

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

// searchPages is how many pages of the largest size one request searches after its first page.
const searchPages = 10

// search returns a page of a listing and the next cursor. rowsOf takes the reply of the listing's command apart.
//
// With the parameter "match", most of the command's pages may be empty. search then reads on, so that a browser needs
// ten requests for 100,000 rows, and not a thousand.
func search[Page, Row any](r *request, rowsOf func(Page) ([]Row, uint64), command string, options ...string) ([]Row, uint64, error) {
	read := func(paging []string) ([]Row, uint64, error) {
		reply := r.do(command, slices.Concat(paging, r.options("match"), options)...)
		if reply.Err != nil {
			return nil, 0, reply.Err
		}
		rows, next := rowsOf(reply.Value.(Page))
		return rows, next, nil
	}

	rows, next, err := read(r.pageOptions())
	if err != nil || !r.query.Has("match") {
		return rows, next, err
	}

	count := r.pageSize()
	for range searchPages {
		if next == 0 || len(rows) >= count {
			break
		}
		more, after, err := read(largestPageAt(next))
		if err != nil {
			return nil, 0, err
		}

		// A cursor cannot point into a page, so a page that does not fit is left to the next request.
		if len(rows)+len(more) > count {
			break
		}
		rows = append(rows, more...)
		next = after
	}
	return rows, next, nil
}
