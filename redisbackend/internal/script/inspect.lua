-- inspect.lua answers SEM.INFO, SEM.HOLDERS and SEM.WAITERS. It reads ranges of Keys.holders, so it first stores
-- the pending writes of the call.

local Inspect = {}

-- SEM.HOLDERS sorts the holders by token if at most MAX_SORTED permits are held. Its cursor is then the sort key of
-- the next holder. Sorting more would block Redis, so it lists larger semaphores with ZSCAN, and returns that cursor.
local MAX_SORTED = 2000

-- MIN_SORT_KEY tells the two kinds of cursors apart. Tokens are far above it, and the cursors of ZSCAN are below.
local MIN_SORT_KEY = 2 ^ 32
local MAX_SORT_KEY = 2 ^ 53

local function is_leased(grant)
  return grant ~= nil and grant.origin ~= Record.QUARANTINED
end

-- first_expiry returns when the first lease in Keys.holders or Keys.leases ends.
local function first_expiry(key)
  -- Quarantined permits have no lease, so read enough members to get past them.
  local members = redis.call('ZRANGE', key, 0, math.min(Sem.quarantined_permits, Call.BUDGET))
  for _, member in ipairs(members) do
    local grant = Grants.load_and_find(Grants.parent_of(member) or member)
    if is_leased(grant) then
      return grant.expires_at
    end
  end
  return Util.FOREVER
end

function Inspect.info()
  if not Sem.exists then
    return 'error', Errors.NO_SEMAPHORE
  end
  Holders.store()

  -- This comes first, because it may expire grants.
  Call.spend(Sem.quarantined_permits)
  local next_expiry_at = math.min(first_expiry(Keys.holders), first_expiry(Keys.leases))
  local first_waiter = Waiters.first()

  return 'info', {
    usage = Permits.usage(),
    quarantined = Sem.quarantined_permits,
    missing = Permits.missing(),
    surplus = Permits.free - Permits.available(),
    fencing_rows = math.max(Sem.capacity, Slots.fencing_rows()),
    holders = math.max(0, Permits.held - Sem.extra_permits - Sem.quarantined_permits),
    waiters = Sem.queued,
    oldest_wait_ms = first_waiter and Call.since(first_waiter.enqueued_at) or 0,
    next_expiry_ms = Call.remaining(next_expiry_at),
    last_token = Sem.last_token,
    settings = Sem.copy(Sem.SETTINGS, {}),
    counters = Sem.copy(Sem.COUNTERS, {}),
  }
end

-- leased_grants returns the grants that clients hold among a list of members.
local function leased_grants(members)
  Holders.prefetch(members)
  Call.spend(#members)

  local grants = {}
  for _, member in ipairs(members) do
    if not Grants.parent_of(member) then
      local grant = Grants.find(member, 0)
      if is_leased(grant) then
        grants[#grants + 1] = grant
      end
    end
  end
  return grants
end

-- sort_key orders grants by token. Raw holders have none, and come last, ordered by a hash of their name.
local function sort_key(grant)
  if grant.token > 0 then
    return grant.token
  end
  local hash = string.sub(redis.sha1hex(grant.member), 1, 12)
  return MAX_SORT_KEY - tonumber(hash, 16)
end

local function sorted_page(cursor, count)
  local remaining = {}
  for _, grant in ipairs(leased_grants(redis.call('ZRANGE', Keys.holders, 0, -1))) do
    grant.sort_key = sort_key(grant)
    if grant.sort_key >= cursor then
      remaining[#remaining + 1] = grant
    end
  end
  table.sort(remaining, function(a, b)
    return a.sort_key < b.sort_key
  end)

  if #remaining <= count then
    return remaining, 0
  end
  return {unpack(remaining, 1, count)}, remaining[count + 1].sort_key
end

local function scanned_page(cursor, count)
  local next_cursor, members_and_scores = unpack(redis.call('ZSCAN', Keys.holders, cursor, 'COUNT', count))
  local members = {}
  for i = 1, #members_and_scores, 2 do
    members[#members + 1] = members_and_scores[i]
  end
  return leased_grants(members), tonumber(next_cursor)
end

-- holder_page returns about count grants, and the cursor of the next page, or 0.
local function holder_page(cursor, count)
  local is_scanning = cursor > 0 and cursor < MIN_SORT_KEY
  if is_scanning then
    return scanned_page(cursor, count)
  end

  -- Switching to a scan restarts the listing, so the later pages of a sorted listing tolerate twice as many permits.
  local max_sorted = cursor == 0 and MAX_SORTED or 2 * MAX_SORTED
  if Permits.held > max_sorted then
    return scanned_page(0, count)
  end
  return sorted_page(cursor, count)
end

-- holders takes cursor and count.
function Inspect.holders(request)
  if not Sem.exists then
    return 'error', Errors.NO_SEMAPHORE
  end
  Holders.store()

  local grants, next_cursor = holder_page(request.cursor, request.count)
  local rows = {}
  for i, grant in ipairs(grants) do
    rows[i] = {
      member = grant.member,
      token = grant.token,
      slot = grant.slot,
      permits = grant.permits,
      remaining_ms = Call.remaining(grant.expires_at),
      held_ms = Call.since(grant.granted_at),
      label = grant.label,
    }
  end
  return 'holders', {rows = rows, next_cursor = next_cursor}
end

-- waiters takes cursor and count. The cursor is an arrival number.
function Inspect.waiters(request)
  if not Sem.exists then
    return 'error', Errors.NO_SEMAPHORE
  end

  local waiters, next_cursor = Waiters.page(request.cursor, request.count)
  local rows = {}
  for i, waiter in ipairs(waiters) do
    rows[i] = {
      member = waiter.member,
      permits = waiter.permits,
      waited_ms = Call.since(waiter.enqueued_at),
      remaining_ms = math.max(0, waiter.deadline_at - Call.now),
      label = waiter.label,
    }
  end
  return 'waiters', {rows = rows, next_cursor = next_cursor}
end

return Inspect
