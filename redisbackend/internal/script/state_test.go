package script

import "testing"

// packSamples is a function that has the library pack a state and a record, in which all numbers differ.
const packSamples = `
register('_samples', {}, function(keys)
  Keys.bind(keys)
  Sem.load()
  Sem.exists = true
  Sem.capacity, Sem.revision, Sem.last_used_at, Sem.last_audit_at, Sem.last_token = 1, 2, 3, 4, 5
  Sem.grant_count, Sem.granted_permits, Sem.releases, Sem.renewals = 6, 7, 8, 9
  Sem.idle_ms, Sem.rate_level = 10, 11.5

  local grant = Record.raw('x', 12)
  grant.expires_at, grant.granted_at, grant.token, grant.slot = 13, 14, 15, 16
  return {Sem.store(), Record.encode(grant)}
end)
`

func TestGoFindsTheFieldsThatLuaPacks(t *testing.T) {
	f := newFixture(t)
	f.raw("FUNCTION", "LOAD", "REPLACE", f.library.Source+packSamples)
	samples, err := f.redis.FCall(t.Context(), f.library.Name+"_samples", f.layout.keys("k", "a")).StringSlice()
	f.equal(err, nil)
	f.equal(f.raw("HGET", "k:meta", StateField), samples[0])

	state := State(samples[0])
	var dense []int64
	for _, offset := range []int{
		capacityOffset, revisionOffset, lastUsedAtOffset, lastAuditOffset, lastTokenOffset,
		grantCountOffset, grantedOffset, releasesOffset, renewalsOffset,
	} {
		dense = append(dense, state.dense(offset))
	}
	f.equal(state.Exists(), true)
	f.equal(dense, []int64{1, 2, 3, 4, 5, 6, 7, 8, 9})
	f.equal(state.sparse(), map[string]float64{"idle_ms": 10, "rate_level": 11.5})

	var journal Journal
	f.equal(journal.read([]string{"", "", "", "x", samples[1]}, false), nil)
	grant := journal.Sightings[0]
	f.equal([]int64{grant.FreeAt(), grant.GrantedAt(), grant.Token, int64(grant.Slot)}, []int64{12_000, 14_000, 15, 16})
}
