-- capacity.lua decides which capacity applies to a request. semaphore.Acquire.Capacity states the rule.
--
-- Sem.capacity is the capacity for a request without CAPACITY, and the one that Keys.permits is filled for. Until an
-- operator sets it, it is the lowest CAPACITY among the grants, or that of the latest grant if none has one.
-- The variables named requested hold the CAPACITY of a request or of its grant, or 0 if the request had none.
--
-- Only the exceptions are counted, so a call costs no command and no field while all clients agree.
--
-- Keys.capacities is a ZSET of the CAPACITY values above Sem.capacity that grants have. Each is the score of a member
-- "requested:grants". For example, "32:7" means that 7 grants have CAPACITY 32.
--
-- Invariant: no grant has a CAPACITY below Sem.capacity.
-- Invariant: Sem.higher_capacities is the size of Keys.capacities.
-- Invariant: Sem.other_grants is how many of Sem.grant_count have no CAPACITY, or a higher one.
-- Invariant: Sem.latest_capacity is the CAPACITY of the latest grant that had one, or 0 if that is Sem.capacity.
-- Invariant: all three are 0 if an operator has set the capacity.

local Capacity = {}

-- CHANGE_WORK is the cost of the commands that change Keys.capacities.
local CHANGE_WORK = 8

-- count_higher adds count grants to a CAPACITY in Keys.capacities, and returns how many it had before.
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
  local grants = count_higher(requested, -Util.FOREVER) -- takes them all out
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

-- is_open reports whether a request may bring a CAPACITY above Sem.capacity, because no grant has one.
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

-- prepare makes the result of Capacity.limit the capacity, for a grant. It returns false if the work limit does not
-- allow that. If no grant follows, Capacity.settle undoes it.
function Capacity.prepare(limit)
  if limit == Sem.capacity then
    return true
  end
  if not Work.allows(Permits.fill_work(limit - Sem.capacity)) then
    Work.fall_behind()
    return false
  end
  change(limit)
  return true
end

-- count accounts for count grants with this CAPACITY, before Sem.grant_count does. A negative count subtracts them.
function Capacity.count(requested, count)
  if requested == Sem.capacity or Sem.from_clients == 0 then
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

-- settle moves on to the next CAPACITY if the last grant with Sem.capacity has ended. That can add many free permits, so
-- it may be left to a later call. Until then, the lower capacity stays in force.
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

-- forget_grants drops the counts.
function Capacity.forget_grants()
  Keys.write('UNLINK', Keys.capacities)
  Sem.higher_capacities = 0
  Sem.other_grants = 0
end

-- set sets an operator's capacity.
function Capacity.set(capacity)
  if Sem.from_clients == 1 then
    Capacity.forget_grants()
    Sem.latest_capacity = 0
    Sem.from_clients = 0
  end
  Permits.resize(capacity)
end

return Capacity
