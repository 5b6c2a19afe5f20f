-- repair.lua finds the records of grants whose members have left Keys.holders without the library, usually because a raw
-- client has released one of our holders. Grants.resolve_stale decides what becomes of each.
--
-- A sweep scans Keys.grants for these stale records. That takes a look at every record, so it is spread over many
-- calls. Sem.sweep_from is the cursor of HSCAN plus 1, or 0 if no sweep is in progress.
--
-- A page of HSCAN can be too much work for one call, whatever its COUNT: it has all records of a small Hash, and on
-- Valkey about ten. The next call then reads the page again. Its stale records are resolved by then, and
-- Sem.sweep_checked counts the other records that need no second look.
--
-- The capacity is safe throughout, because Permits.fit looks only at the public keys.

local Repair = {}

local RECORDS_PER_STEP = 100 -- that a sweep reads at most

-- scan reads about count records from where the sweep stands. It returns the members that need a closer look, the
-- cost of reading them, and the next cursor.
local function scan(count)
  local cursor, fields = unpack(redis.call('HSCAN', Keys.grants, Util.decimal(Sem.sweep_from - 1), 'COUNT', count))
  local members = {}
  for i = 1, #fields, 2 do
    members[#members + 1] = fields[i]
  end
  local scores = Holders.scores(members)

  local suspects = {}
  local intact = 0 -- grants with several permits that are not stale
  local bytes = 0
  for i, member in ipairs(members) do
    local record = fields[2 * i]
    local score, permits = Record.score_and_permits(record)
    if not scores[i] or tonumber(scores[i]) ~= score then
      suspects[#suspects + 1] = member
    elseif permits > 1 then
      intact = intact + 1
      if intact > Sem.sweep_checked then
        suspects[#suspects + 1] = member
      end
    end
    bytes = bytes + #member + #record
  end

  local work = Work.RECORD * (1 + #suspects) + Work.GLANCE * #members + Work.BYTE * bytes
  return suspects, work, tonumber(cursor)
end

local function check_record(member)
  local grant = Holders.get(member)
  if not grant then
    return -- this call has removed the record
  end

  if grant.stale then
    Grants.resolve_stale(grant)
  elseif grant.permits > 1 then
    -- The holder uses all its permits, even if someone has removed the members of the extra ones.
    Permits.held = Permits.held + Grants.write_optional_parts(member, grant)
    Sem.sweep_checked = Sem.sweep_checked + 1
  end
end

-- check_records checks members up to the work limit, and reports whether it has checked all of them.
local function check_records(members)
  Holders.prefetch(members)
  for _, member in ipairs(members) do
    if not Work.allows(Grants.work(member)) then
      return false
    end
    check_record(member)
  end
  return true
end

-- sweep_page works on the next page of the sweep, and reports whether it has finished that page.
local function sweep_page()
  if Work.left <= 0 then
    return false
  end

  local count = math.min(RECORDS_PER_STEP, Work.page_size(2 * Work.RECORD))
  local suspects, scan_work, next_cursor = scan(count)
  local finished = check_records(suspects)
  Work.spend(scan_work) -- only now, so that reading a page cannot reach the work limit before its first record
  if not finished then
    return false
  end

  Sem.sweep_checked = 0
  if next_cursor == 0 then
    Sem.sweep_from = 0
  else
    Sem.sweep_from = next_cursor + 1
  end
  return true
end

-- restart_sweep makes the next Repair.sweep begin at the first record.
function Repair.restart_sweep()
  Sem.sweep_from = 1
  Sem.sweep_checked = 0
end

-- sweep starts a sweep unless one is in progress, and works on it as far as the work limit allows.
function Repair.sweep()
  Sem.sweep_from = math.max(Sem.sweep_from, 1)

  -- The sweep reads Redis, not the cache.
  Holders.store()
  while Sem.sweep_from > 0 do
    if not sweep_page() then
      Work.unfinished = true
      return
    end
  end
end

-- ensure_slots reports whether count permits that fit can be granted now. There are as many free slots below the
-- capacity, unless stale records still occupy some. In that case it looks for those records.
function Repair.ensure_slots(count)
  if Sem.granted_permits + count <= Sem.capacity then
    return true
  end

  Repair.sweep()

  -- The sweep may have put back extra permits, so the permits need not fit any more.
  if Sem.granted_permits + count <= Sem.capacity and Permits.fit(count) then
    return true
  end
  Work.fall_behind()
  return false
end

-- ensure_slot_for_raw_holder is ensure_slots for a permit that is held already, possibly above the capacity.
function Repair.ensure_slot_for_raw_holder()
  local slots = math.max(Sem.capacity, Permits.held)
  if Sem.granted_permits >= slots then
    Repair.sweep()
  end
  return Sem.granted_permits < slots
end

return Repair
