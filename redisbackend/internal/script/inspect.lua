-- inspect.lua answers SEM.INFO, SEM.HOLDERS and SEM.WAITERS.

do

-- live_grants returns the grants that clients hold among a list of members.
local function live_grants(members)
  prefetch(members)
  local list = {}
  for _, member in ipairs(members) do
    local g = not first_member_of(member) and find(member, 0)
    if g and g.origin ~= QUARANTINED then list[#list + 1] = g end
  end
  return list
end

-- next_expiry returns when the next lease ends. Quarantined permits have no lease, and are skipped.
local function next_expiry()
  local first = FOREVER
  budget = budget - sem.quarantined
  for _, key in ipairs({HOLDERS, LEASES}) do
    for _, member in ipairs(call('ZRANGE', key, 0, min(sem.quarantined, BUDGET))) do
      local g = fetch(first_member_of(member) or member)
      if g and g.origin ~= QUARANTINED then
        first = min(first, g.ends)
        break
      end
    end
  end
  return first
end

function ops.info()
  if not exists() then return reject(NO_SEMAPHORE) end
  store_holders()
  local expiry, first = next_expiry(), first_waiter()
  local surplus = max(0, free - max(0, sem.capacity - held))
  reply_usage(INFO)
  reply(sem.quarantined, missing(), surplus, max(sem.capacity, slot_rows()), max(0, held - sem.extra - sem.quarantined))
  reply(sem.waiting, first and max(0, now - first.enqueued) or 0, remaining(expiry), sem.last_token)
  reply_settings()
  reply(sem.grants_immediate, sem.grants_waited, sem.refused, sem.wait_timeouts, sem.wait_total)
  reply(sem.releases, sem.renewals, sem.expirations, sem.reconciled, sem.held_total)
end

-- Up to MAX_SORTED permits, holders are listed in the order of their tokens. Beyond that, sorting would block
-- Redis, so they are listed with ZSCAN. Its cursors are below MIN_SORT_KEY.
local MAX_SORTED, MIN_SORT_KEY = 2000, 2 ^ 32

local function sorted_holders(cursor, n)
  local list = {}
  for _, g in ipairs(live_grants(call('ZRANGE', HOLDERS, 0, -1))) do
    -- Raw holders have no token. They come last, ordered by a hash of their name.
    g.sort_key = g.token > 0 and g.token or 2 ^ 53 - tonumber(string.sub(redis.sha1hex(g.member), 1, 12), 16)
    if g.sort_key >= cursor then list[#list + 1] = g end
  end
  table.sort(list, function(a, b) return a.sort_key < b.sort_key end)
  budget = budget - held
  return {unpack(list, 1, min(n, #list))}, #list > n and list[n + 1].sort_key or 0
end

local function scanned_holders(cursor, n)
  local page, members = call('ZSCAN', HOLDERS, cursor, 'COUNT', n), {}
  for i = 1, #page[2], 2 do members[#members + 1] = page[2][i] end
  budget = budget - #members
  return live_grants(members), page[1] + 0
end

local function holder_page(cursor, n)
  if cursor > 0 and cursor < MIN_SORT_KEY then return scanned_holders(cursor, n) end
  -- A sorted listing starts over only if the semaphore has grown a lot since its first page.
  if held > (cursor == 0 and MAX_SORTED or 2 * MAX_SORTED) then return scanned_holders(0, n) end
  return sorted_holders(cursor, n)
end

function ops.holders(_, cursor, n)
  if not exists() then return reject(NO_SEMAPHORE) end
  store_holders()
  local list, next_cursor = holder_page(cursor, n)
  reply(HOLDER_PAGE, next_cursor, #list)
  for _, g in ipairs(list) do
    reply(g.member, g.token, g.slot, g.permits)
    reply(remaining(g.ends), max(0, now - g.granted), g.label)
  end
end

function ops.waiters(_, cursor, n)
  if not exists() then return reject(NO_SEMAPHORE) end
  local list, next_cursor = list_waiters(cursor, n)
  budget = budget - #list
  reply(WAITER_PAGE, next_cursor, #list)
  for _, w in ipairs(list) do
    reply(w.member, w.permits, max(0, now - w.enqueued), max(0, w.deadline - now), w.label)
  end
end

end
