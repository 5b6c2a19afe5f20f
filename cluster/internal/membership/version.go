package membership

// VersionRange is an inclusive range of log entry versions.
type VersionRange struct {
	Oldest int `json:"oldest"`
	Newest int `json:"newest"`
}

func (r VersionRange) empty() bool { return r.Oldest > r.Newest }

func (r VersionRange) contains(version int) bool { return r.Oldest <= version && version <= r.Newest }

func (r VersionRange) intersect(other VersionRange) VersionRange {
	return VersionRange{max(r.Oldest, other.Oldest), min(r.Newest, other.Newest)}
}
