package semaphore

// Traits are what the ACL, the batcher and the event log must know of a request.
type Traits struct {
	Scope      Scope
	Group      string        // with ScopeGroup
	OnlyGroups GroupPatterns // with ScopeHolder

	// Template is the one with which an operator's change creates a missing semaphore. It may be nil.
	Template *Template
	// ExtraWork is the most that the request can cost beyond an ordinary one, in ordinary requests. It leaves out the work
	// that a request sets off, such as the grants after a Resize, because the state machine limits that itself.
	ExtraWork int
	// Logged is set if a success appears in the event log.
	Logged bool
}

// Scope says how the ACL's rules for groups apply to a request.
type Scope int

// The scopes. The first is the strictest, so that a request without traits escapes no rule.
const (
	ScopeAllGroups Scope = iota // it acts on every group, so the user must have no rules
	ScopeGroup                  // it names a group, which the rules must allow
	ScopeHolder                 // it names a holder, whose group the backend checks; see WithOnlyGroups
	ScopeSemaphore              // the rules do not apply
)

// Each of these amounts costs as much as an ordinary request.
const (
	rowsPerRequest   = 8   // of a listing
	rangesPerRequest = 250 // of slots in a grant
)

// inspectWork is the extra work of an Inspect, whose reply has many fields.
const inspectWork = 4

// TraitsOf classifies a request. A test fails if a request of this package is missing here.
func TraitsOf(request Request) Traits {
	switch r := request.(type) {
	case Acquire:
		return Traits{Scope: ScopeGroup, Group: r.Group, ExtraWork: int(min(r.Permits, MaxRanges)) / rangesPerRequest, Logged: true}
	case Release:
		return Traits{Scope: ScopeHolder, OnlyGroups: r.OnlyGroups, Logged: true}
	case Renew:
		return Traits{Scope: ScopeHolder, OnlyGroups: r.OnlyGroups}
	case Cancel:
		return Traits{Scope: ScopeHolder, OnlyGroups: r.OnlyGroups}
	case Position:
		return Traits{Scope: ScopeHolder, OnlyGroups: r.OnlyGroups}
	case Check:
		return Traits{Scope: ScopeHolder, OnlyGroups: r.OnlyGroups}

	case Create, Reconcile:
		return Traits{Scope: ScopeSemaphore}
	case Resize:
		return Traits{Scope: ScopeSemaphore, Template: r.Template, Logged: true}
	case SetGroup:
		return Traits{Scope: ScopeGroup, Group: r.Group, Template: r.Template, Logged: true}
	case Pause:
		if r.HasGroup {
			return Traits{Scope: ScopeGroup, Group: r.Group, Template: r.Template, Logged: true}
		}
		return Traits{Scope: ScopeAllGroups, Template: r.Template, Logged: true}
	case Delete:
		if r.Force {
			return Traits{Scope: ScopeAllGroups, Logged: true}
		}
		return Traits{Scope: ScopeSemaphore, Logged: true}

	case Inspect:
		return Traits{Scope: ScopeSemaphore, ExtraWork: inspectWork}
	case Holders:
		return listingTraits(r.Count)
	case Waiters:
		return listingTraits(r.Count)
	case Groups:
		return listingTraits(r.Count)
	case Scan:
		return listingTraits(r.Count)
	}
	return Traits{}
}

func listingTraits(rows int) Traits {
	return Traits{Scope: ScopeSemaphore, ExtraWork: rows / rowsPerRequest}
}
