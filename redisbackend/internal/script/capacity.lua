-- capacity.lua decides which capacity applies to a request. semaphore.Acquire.Capacity states the rule.
--
-- Sem.capacity is the capacity in force. It applies to a request without CAPACITY, and decides how many free permits
-- Keys.permits has. Unless an operator has set it, Sem.capacity is the lowest CAPACITY among the current grants. If no
-- current grant has a CAPACITY, it is the CAPACITY that was granted last.
--
-- The variables named requested hold the CAPACITY of a request or of its grant, or 0 if the request had none.
--
-- This file counts only the grants whose CAPACITY differs from Sem.capacity. So while all clients send the same
-- CAPACITY, it runs no Redis command and stores nothing.
--
-- Keys.capacities is a ZSET that counts the grants for each CAPACITY above Sem.capacity. The member "32:7", with the
-- score 32, means that 7 grants have CAPACITY 32.
--
-- For example, while clients change from CAPACITY 8 to 32:
--
--   event                         Sem.capacity  Keys.capacities  Sem.other_grants  Sem.latest_capacity
--   A acquires with CAPACITY 8    8             empty            0                 0
--   B acquires with CAPACITY 32   8             "32:1"           1                 32
--   C acquires without CAPACITY   8             "32:1"           2                 32
--   A releases                    32            empty            1                 0
--
-- Invariant: no grant has a CAPACITY below Sem.capacity.
-- Invariant: Sem.higher_capacities is the size of Keys.capacities.
-- Invariant: Sem.other_grants is the number of grants that have no CAPACITY, or one above Sem.capacity.
-- Invariant: Sem.latest_capacity is the CAPACITY of the latest grant that had one, or 0 if that is Sem.capacity.
-- Invariant: higher_capacities, other_grants, latest_capacity and reset_token are 0 if an operator has set the capacity.

local Capacity = {}

-- CHANGE_WORK is how much one change of Keys.capacities counts toward the call's work limit (work.lua).
local CHANGE_WORK = 8

-- count_higher adds count, which may be negative, to the number of grants that Keys.capacities has for a CAPACITY. It
-- returns the previous number.
local function count_higher(requested, count)
  local before = 0
  local member = redis.call('ZRANGEBYSCORE', Keys.capacities, requested, requested)[1]
  if member then
    before = tonumber(string.match(member, ':(%d+)'))
    Sem.higher_capacities = Sem.higher_capacities - Keys.write('ZREM', Keys.capacities, member)
  end
  if before + count > 0 then
    member = Util.decimal(requested) .. ':' .. Util.decimal(before + count)
    Sem.higher_capacities = Sem.higher_capacities + Keys.write('ZADD', Keys.capacities, requested, member)
  end
  Work.spend(CHANGE_WORK)
  return before
end

-- lowest_grants returns how many grants have Sem.capacity as their CAPACITY.
local function lowest_grants()
  return Sem.grant_count - Sem.other_grants
end

local function set_latest(requested)
  Sem.latest_capacity = requested ~= Sem.capacity and requested or 0
end

-- change sets Sem.capacity to a requested capacity. No grant may have a lower CAPACITY.
local function change(requested)
  if lowest_grants() > 0 then
    count_higher(Sem.capacity, lowest_grants())
  end
  local grants = count_higher(requested, -Util.FOREVER) -- removes this CAPACITY from Keys.capacities
  Sem.other_grants = Sem.grant_count - grants

  local latest = Sem.latest_capacity > 0 and Sem.latest_capacity or Sem.capacity
  Work.spend(Permits.fill_work(requested - Sem.capacity))
  Permits.resize(requested)
  set_latest(latest)
end

-- of returns the CAPACITY of a request, or 0 if it has none or an operator overrules it.
function Capacity.of(request)
  return Sem.from_clients == 1 and request.capacity or 0
end

-- of_grant returns the CAPACITY of a grant, or of the terms for one. A grant from before a reset counts as having none,
-- because counting them all anew could exceed the work limit.
function Capacity.of_grant(grant)
  if grant.token and grant.token <= Sem.reset_token then
    return 0
  end
  return grant.capacity
end

-- is_open reports whether the next grant may raise Sem.capacity. That is so if no operator has set the capacity, and no
-- current grant has a CAPACITY.
function Capacity.is_open()
  return Sem.from_clients == 1 and Sem.grant_count == Sem.other_grants and Sem.higher_capacities == 0
end

-- limit returns how many permits may be held, at most, after a grant to a request with this CAPACITY.
function Capacity.limit(requested)
  if requested == Sem.capacity or requested == 0 or Sem.from_clients == 0 then
    return Sem.capacity
  end
  if requested < Sem.capacity or Capacity.is_open() then
    return requested
  end
  return Sem.capacity
end

-- report tells the servers' histories of a change. holder has the fields member and label, and is nil if the cause is
-- the end of a grant.
local function report(kind, before, after, holder)
  Reply.add_change({
    kind = kind,
    before = {capacity = before},
    after = {capacity = after},
    grant = holder and {member = holder.member, label = holder.label},
  })
end

-- report_waiter reports a waiter that enters or leaves the queue, if its CAPACITY is below the one in force.
function Capacity.report_waiter(waiter, is_leaving)
  local requested = Capacity.of(waiter)
  local is_lower = not waiter.absent and requested > 0 and requested < Sem.capacity
  if is_lower and is_leaving then
    report('capacity_awaited', requested, Sem.capacity, waiter)
  elseif is_lower then
    report('capacity_awaited', Sem.capacity, requested, waiter)
  end
end

-- prepare sets Sem.capacity to limit, a result of Capacity.limit, just before a grant. It returns false if the call's
-- work limit does not allow the change. If no grant follows, Capacity.settle undoes the change. holder is as for report.
function Capacity.prepare(limit, holder)
  if limit == Sem.capacity then
    return true
  end
  if not Work.allows(Permits.fill_work(limit - Sem.capacity)) then
    Work.fall_behind()
    return false
  end
  report('capacity', Sem.capacity, limit, holder)
  change(limit)
  return true
end

-- make_room_for lowers Sem.capacity to the CAPACITY of a grant that is about to be put back, if that is lower.
function Capacity.make_room_for(requested)
  if Sem.from_clients == 1 and requested > 0 and requested < Sem.capacity then
    change(requested)
  end
end

-- count records that count grants with this CAPACITY were added, or removed if count is negative. Call it before
-- updating Sem.grant_count.
function Capacity.count(requested, count)
  if (requested == Sem.capacity and requested > 0) or Sem.from_clients == 0 then
    return
  end
  if requested > 0 then
    count_higher(requested, count)
  end
  Sem.other_grants = Sem.other_grants + count
end

-- note_grant records the CAPACITY of a new grant.
function Capacity.note_grant(requested)
  if Sem.is_plain and requested == Sem.capacity then
    return -- Sem.latest_capacity is 0 already
  end
  if requested > 0 and Sem.from_clients == 1 then
    set_latest(requested)
  end
end

-- is_mixed reports whether the end of a grant can change the capacity.
function Capacity.is_mixed()
  return Sem.higher_capacities > 0 or Sem.latest_capacity > 0
end

-- settle updates Sem.capacity once no grant has that CAPACITY any more. The new value is the lowest CAPACITY among the
-- remaining grants, or else Sem.latest_capacity. If adding the free permits would exceed the work limit, a later call
-- makes the change. Until then, the lower capacity stays in force.
function Capacity.settle()
  if not Capacity.is_mixed() or lowest_grants() > 0 then
    return
  end

  local requested = Sem.latest_capacity
  if Sem.higher_capacities > 0 then
    requested = tonumber(redis.call('ZRANGE', Keys.capacities, '0', '0', 'WITHSCORES')[2])
  end
  Capacity.prepare(requested)
end

-- forget_grants resets the counts of the grants whose CAPACITY differs from Sem.capacity.
function Capacity.forget_grants()
  Keys.write('UNLINK', Keys.capacities)
  Sem.higher_capacities = 0
  Sem.other_grants = 0
end

-- set sets the capacity for an operator. From then on, the CAPACITY of requests is ignored.
function Capacity.set(capacity)
  if Sem.from_clients == 1 then
    Capacity.forget_grants()
    Sem.latest_capacity = 0
    Sem.from_clients = 0
    Sem.reset_token = 0
  end
  Permits.resize(capacity)
end

-- reset undoes Capacity.set. All grants so far, and those up to a token, count as having no CAPACITY.
function Capacity.reset(token)
  Sem.from_clients = 1
  Sem.reset_token = math.max(token, Sem.last_token, 1)
  Sem.other_grants = Sem.grant_count
end

return Capacity
