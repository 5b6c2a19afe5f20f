-- repair.lua restores the invariants of grants.lua and slots.lua after a change that has bypassed the library. That
-- takes a look at every record, so it is spread over many calls. There are two kinds of repair.
--
-- A sweep scans Keys.grants and resolves the stale records. It is needed after a raw client has removed one of our
-- holders. Sem.sweep_from is the cursor of HSCAN plus 1, or 0 if no sweep is in progress.
--
-- A rebuild recomputes the totals and the free slots. It is needed after a private key was deleted. It sets
-- Sem.rebuilding, clears the totals, and runs a sweep that counts each record. Then it derives the free slots from
-- those that the sweep has found taken. Meanwhile holders can renew and release, but nothing is granted.
--
-- The capacity is safe throughout, because Permits.fit looks only at the public keys.

local Repair = {}

local RECORDS_PER_STEP = 100 -- that a sweep reads at most
local SLOTS_PER_STEP = 100   -- that a rebuild classifies as free or taken

local function start_sweep()
  if Sem.sweep_from == 0 and Sem.rebuilding == 0 then
    Sem.sweep_from = 1
  end
end

-- start_rebuild starts a rebuild. The call must have no pending writes.
function Repair.start_rebuild()
  Keys.write('UNLINK', Keys.slots) -- Sem.slot_gaps may be wrong
  Slots.free_all()
  Capacity.forget_grants()
  Sem.grant_count = 0
  Sem.granted_permits = 0
  Sem.extra_permits = 0
  Sem.quarantined_permits = 0

  if redis.call('HLEN', Keys.grants) > 0 then
    Sem.rebuilding = 1
    Sem.sweep_from = 1
  end
end

-- rebuild_if_damaged finds deleted keys by their sizes.
function Repair.rebuild_if_damaged()
  if Sem.rebuilding == 1 then
    return
  end
  Slots.store()
  Holders.store()

  local intact = redis.call('HLEN', Keys.grants) == Sem.grant_count
    and redis.call('ZCARD', Keys.slots) == Sem.slot_gaps
    and Sem.next_slot - Sem.slot_gaps == Sem.granted_permits
    and Capacity.is_intact()
  if not intact then
    Repair.start_rebuild()
  end
end

-- scan reads about count records from where the sweep stands, and charges that to the work budget. It returns the
-- members that need a closer look, the cost of that look, and the next cursor.
local function scan(count)
  local cursor, fields = unpack(redis.call('HSCAN', Keys.grants, Util.decimal(Sem.sweep_from - 1), 'COUNT', count))
  local members = {}
  for i = 1, #fields, 2 do
    members[#members + 1] = fields[i]
  end
  local scores = Holders.scores(members)

  local suspects = {}
  local work = 0
  local bytes = 0
  for i, member in ipairs(members) do
    local record = fields[2 * i]
    local score, permits = Record.score_and_permits(record)
    local is_stale = not scores[i] or tonumber(scores[i]) ~= score
    if is_stale or permits > 1 or Sem.rebuilding == 1 then
      suspects[#suspects + 1] = member
      work = work + Work.RECORD + Work.for_permits(permits, member)
    end
    bytes = bytes + #member + #record
  end

  Work.spend(Work.RECORD + Work.GLANCE * #members + Work.BYTE * bytes)
  return suspects, work, tonumber(cursor)
end

local function check_record(member)
  local grant = Holders.get(member)
  if not grant or grant.origin == Record.RAW then
    return -- this call has removed the record
  end

  Grants.recount(grant)
  if Sem.rebuilding == 1 then
    Issuer.raise_tokens(grant.token)
  end

  if grant.stale then
    Grants.resolve_stale(grant, true)
  elseif grant.permits > 1 then
    -- The holder uses all its permits, even if someone has removed the members of the extra ones.
    Permits.held = Permits.held + Grants.write_optional_parts(member, grant)
  end
end

-- sweep_page takes one step of the sweep, and reports whether the work budget has allowed that.
local function sweep_page()
  local budget = Work.left
  if budget <= 0 then
    return false
  end

  -- The cursor cannot point into a page, so a page of large grants is read again with fewer of them.
  local count = math.min(RECORDS_PER_STEP, Work.page_size(2 * Work.RECORD))
  local suspects, work, next_cursor = scan(count)
  while work > budget and count > 1 do
    count = math.ceil(count / 4)
    suspects, work, next_cursor = scan(count)
  end
  if work > budget and not Call.header.admitted then
    return false
  end

  Work.spend(Work.RECORD * #suspects)
  Holders.prefetch(suspects)
  for _, member in ipairs(suspects) do
    check_record(member)
  end

  if next_cursor == 0 then
    Sem.sweep_from = 0
    Sem.holders_lost = 0
  else
    Sem.sweep_from = next_cursor + 1
  end
  return true
end

-- continue works on the sweep or rebuild that is in progress, as far as the work budget allows.
function Repair.continue()
  while Sem.sweep_from > 0 do
    if not sweep_page() then
      break
    end
  end

  while Sem.rebuilding == 1 and Sem.sweep_from == 0 and Work.left > 0 do
    Work.spend(Work.GLANCE * SLOTS_PER_STEP)
    local done = Slots.derive_gaps(SLOTS_PER_STEP)
    if done then
      Sem.rebuilding = 0
    end
  end

  if Sem.rebuilding == 1 then
    Work.fall_behind()
  elseif Sem.sweep_from > 0 then
    Work.unfinished = true
  end
end

-- sweep starts a sweep unless one is in progress, and works on it.
function Repair.sweep()
  start_sweep()
  Repair.continue()
end

local function look_for_stale_records()
  Repair.rebuild_if_damaged()
  Repair.sweep()
end

-- ensure_slots reports whether count permits that fit can be granted now. There are as many free slots below the
-- capacity, unless stale records still occupy some. In that case it looks for those records.
function Repair.ensure_slots(count)
  if Sem.rebuilding == 0 and Sem.granted_permits + count <= Sem.capacity then
    return true
  end

  look_for_stale_records()

  -- The sweep may have restored lost holders, so the permits need not fit any more.
  if Sem.rebuilding == 0 and Sem.granted_permits + count <= Sem.capacity and Permits.fit(count) then
    return true
  end
  Work.fall_behind()
  return false
end

-- ensure_slot_for_raw_holder is ensure_slots for a permit that is held already, possibly above the capacity.
function Repair.ensure_slot_for_raw_holder()
  local slots = math.max(Sem.capacity, Permits.held)
  if Sem.granted_permits >= slots then
    look_for_stale_records()
  end
  return Sem.rebuilding == 0 and Sem.granted_permits < slots
end

-- detect_lost_holders sets Sem.holders_lost if there are records, but their permits are neither held nor free.
--
-- Keys.holders was probably deleted. But raw clients can cause the same state: one releases our last holder, and
-- another pops that permit. So this only sets the flag, and Grants.resolve_stale restores grants later.
function Repair.detect_lost_holders()
  if Sem.rebuilding == 1 then
    return -- the totals are incomplete
  end

  local balanced = Permits.held + Permits.free >= Sem.capacity
  if balanced or Sem.granted_permits == 0 then
    Sem.holders_lost = 0
  elseif Permits.held == 0 and Sem.granted_permits <= Permits.missing() and Sem.holders_lost == 0 then
    Sem.holders_lost = 1
    Sem.sweep_from = math.min(Sem.sweep_from, 1) -- a sweep in progress has to see all records again
  end
end

return Repair
