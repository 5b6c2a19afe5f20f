-- damage.lua detects the loss of Keys.meta, holders, grants, slots or capacities, as by an eviction or a DEL. Without one
-- of these keys, a new grant could exceed the capacity or a holder's CAPACITY, or get a slot that is in use. So every
-- call on the semaphore answers LOST, until a server has restored it from the other keys and the servers' copies.
--
-- Sem.restoring_at marks such a semaphore, and also one whose restore has begun.

local Damage = {}

-- SAMPLE_SIZE is the number of random grants that holders_are_lost looks up in Keys.holders.
local SAMPLE_SIZE = '16'

-- NOT_BEGUN is Sem.restoring_at until a restore begins.
local NOT_BEGUN = 1

-- is_known reports whether the state alone shows that the semaphore must be restored.
function Damage.is_known()
  if Sem.restoring_at > 0 or Sem.recovery_ends_at > 0 then
    return true
  end

  -- A deletion takes the name out of the registry.
  return not Sem.is_stored() and redis.call('ZSCORE', Keys.registry, Call.semaphore) ~= false
end

function Damage.records_are_lost()
  return redis.call('HLEN', Keys.grants) ~= Sem.grant_count
end

-- mark stops all calls until the semaphore is restored.
function Damage.mark()
  Sem.restoring_at = NOT_BEGUN
  if Damage.records_are_lost() then
    Sem.kept_token = 1 -- a missing record no longer proves that its grant has ended
  end
end

-- holders_are_lost reports whether Keys.holders has no grant from a random sample of Keys.grants.
local function holders_are_lost()
  local sample = redis.call('HRANDFIELD', Keys.grants, SAMPLE_SIZE, 'WITHVALUES')
  local may_be_working = #sample < 2 * Sem.grant_count
  for i = 1, #sample, 2 do
    if redis.call('ZSCORE', Keys.holders, sample[i]) then
      return false
    end
    may_be_working = may_be_working or Record.score_and_permits(sample[i + 1]) >= Call.now
  end

  -- A raw client that frees the permits of expired holders leaves their records behind. That is no loss.
  if not may_be_working then
    Repair.restart_sweep()
  end
  return may_be_working
end

-- only_releases_grants reports whether the call can neither grant a permit nor miss a record. It is then safe even if
-- Keys.grants, slots or capacities is lost.
local function only_releases_grants()
  if not Call.only_releases or not Sem.is_plain then
    return false
  end
  local grant = Holders.get(Call.members[1])
  return grant and grant.token > 0
end

-- is_found reports whether the sizes of the keys show a loss. The semaphore must have grants, and the call must have no
-- pending writes.
function Damage.is_found()
  if not only_releases_grants() then
    local sizes_differ = Damage.records_are_lost()
      or (Sem.slot_gaps > 0 and redis.call('ZCARD', Keys.slots) ~= Sem.slot_gaps)
      or (Sem.higher_capacities > 0 and redis.call('ZCARD', Keys.capacities) ~= Sem.higher_capacities)
    if sizes_differ then
      return true
    end
  end

  -- Keys.holders has no expected size, because raw clients add and remove members. But raw clients only move permits
  -- between that key and the List of free permits, whereas a loss makes all granted permits vanish. For example, with
  -- capacity 5 and 2 permits granted, the two keys normally have 5 permits, and at most 3 after a loss.
  --
  -- The second condition is for a capacity that was lowered below the number of granted permits.
  local found = Permits.held + Permits.free
  local granted = Sem.granted_permits
  if found + granted <= Sem.capacity or (granted > Sem.capacity and found < granted) then
    return holders_are_lost()
  end
  return false
end

return Damage
