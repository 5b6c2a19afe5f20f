package semaphore

// GroupPatterns lists the groups that a user may use, as glob patterns. A space follows each pattern, so " " allows only
// the group "". The empty list allows all groups.
//
// A request that names a holder, but not its group, carries the list in its field OnlyGroups. It treats a holder of any
// other group like one that does not exist. Only the backend can decide that, because it alone knows the holder's group.
type GroupPatterns string

// WithOnlyGroups returns the request with its field OnlyGroups replaced, if it has one.
func WithOnlyGroups(request Request, groups GroupPatterns) Request {
	switch r := request.(type) {
	case Release:
		r.OnlyGroups = groups
		return r
	case Renew:
		r.OnlyGroups = groups
		return r
	case Cancel:
		r.OnlyGroups = groups
		return r
	case Position:
		r.OnlyGroups = groups
		return r
	case Check:
		r.OnlyGroups = groups
		return r
	}
	return request
}
