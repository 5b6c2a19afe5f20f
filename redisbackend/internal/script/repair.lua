-- repair.lua restores the invariants of grants.lua and slots.lua after a change that has bypassed the library: a
-- raw client has removed one of our holders, or a key was deleted.

local Repair = {}

-- valid_grants resolves all stale records, and returns the grants that still have a record.
local function valid_grants()
  Holders.store()
  local members = redis.call('HKEYS', Keys.grants)
  Holders.prefetch(members)

  local valid = {}
  for _, member in ipairs(members) do
    local grant = Holders.get(member)
    if grant.stale then
      grant = Grants.resolve_stale(grant, true)
    end
    if grant and grant.origin ~= Record.RAW then
      valid[#valid + 1] = grant
    end
  end
  return valid
end

local function rebuild_totals(grants)
  Sem.grant_count = 0
  Sem.granted_permits = 0
  Sem.extra_permits = 0
  Sem.quarantined_permits = 0
  for _, grant in ipairs(grants) do
    Grants.add_to_totals(grant, 1)
    Sem.last_token = math.max(Sem.last_token, grant.token)
  end
end

local function rebuild_slots(grants)
  Keys.write('UNLINK', Keys.slots) -- Sem.slot_gaps may be wrong
  Slots.free_all()

  local taken = {}
  for _, grant in ipairs(grants) do
    for _, slot in ipairs(Record.slots(grant)) do
      taken[slot] = true
      Sem.next_slot = math.max(Sem.next_slot, slot + 1)
    end
  end
  for slot = 0, Sem.next_slot - 1 do
    if not taken[slot] then
      Slots.free(slot)
    end
  end
end

-- rebuild recomputes the totals and the free slots from the records. It is rare, so it reads all records at once
-- and ignores the budget.
function Repair.rebuild()
  local grants = valid_grants()
  rebuild_totals(grants)
  rebuild_slots(grants)
  Sem.holders_lost = 0
end

-- ensure_slots ensures that count more slots are free below the capacity. They always are if the permits fit, unless
-- stale records still occupy slots. A rebuild frees those.
function Repair.ensure_slots(count)
  if Sem.granted_permits + count > Sem.capacity then
    Repair.rebuild()
  end
end

-- detect_lost_holders sets Sem.holders_lost if there are records, but their permits are neither held nor free.
--
-- Keys.holders was probably deleted. But raw clients can cause the same state: one releases our last holder, and
-- another pops that permit. So this only sets the flag, and Grants.resolve_stale restores grants later.
function Repair.detect_lost_holders()
  local balanced = Permits.held + Permits.free >= Sem.capacity
  if balanced or Sem.granted_permits == 0 then
    Sem.holders_lost = 0
  elseif Permits.held == 0 and Sem.granted_permits <= Permits.missing() then
    Sem.holders_lost = 1
  end
end

return Repair
