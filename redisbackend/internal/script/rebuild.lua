-- rebuild.lua repairs the private keys after changes that bypassed us: a raw client removed one of our holders,
-- or a key was deleted. That is rare, so it reads all grants and ignores the budget.

local rebuild_grants, ensure_slots, detect_lost_holders

do

-- rebuild_grants drops stale records, and recomputes the totals and free slots from the others.
function rebuild_grants()
  store_holders()
  local members = call('HKEYS', GRANTS)
  prefetch(members)
  local kept = {}
  for _, member in ipairs(members) do
    local g = cached(member)
    if not g.stale or resolve_stale(g, true) == g then kept[#kept + 1] = g end
  end

  call('UNLINK', SLOTS)
  reset_slots()
  sem.grant_count, sem.granted_permits, sem.extra, sem.quarantined = 0, 0, 0, 0
  sem.next_slot, sem.slot_gaps, sem.holders_lost = 0, 0, 0
  local taken = {}
  for _, g in ipairs(kept) do
    add_to_totals(1, g.permits, g.origin)
    for _, slot in ipairs(slots_of(g)) do taken[slot], sem.next_slot = true, max(sem.next_slot, slot + 1) end
    sem.last_token = max(sem.last_token, g.token)
  end
  for slot = 0, sem.next_slot - 1 do
    if not taken[slot] then free_slot(slot) end
  end
end

-- ensure_slots ensures that n more slots exist below the capacity. If they do not, stale records occupy them.
function ensure_slots(n)
  if sem.granted_permits + n > sem.capacity then rebuild_grants() end
end

-- detect_lost_holders notices that HOLDERS is gone although grants are live. It looks the same when a raw client
-- has released the last holder and another has just popped the permit, so nothing is restored yet.
function detect_lost_holders()
  if sem.granted_permits == 0 or held + free >= sem.capacity then
    sem.holders_lost = 0
  elseif held == 0 and sem.granted_permits <= missing() then
    sem.holders_lost = 1
  end
end

end
