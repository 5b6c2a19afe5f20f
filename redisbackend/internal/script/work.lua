-- work.lua limits the work of a call, because Redis serves nobody else meanwhile.
--
-- Work is counted in units of about 2 microseconds. Whatever a client can make large is divided into steps, and a
-- step starts only if Work.allows it. What is left stays recorded in Redis or pending in the server, and the reply
-- asks for another call. Every step leaves the semaphore consistent, so any server can take the next one.
--
-- A server sends hundreds of calls in one round trip, so it admits only a few of them at a time; see admission.go.
-- Any other call gets a limit in proportion to its operations, which is enough for ordinary requests.

local Work = {
  -- left is how much work the current phase of the call may still do.
  left = 0,

  -- unfinished is set if the call has left work for a later one.
  unfinished = false,

  -- behind is set if that work changes how many permits are free: leases are overdue, or waiters could be served.
  -- An operation whose answer depends on that is deferred.
  behind = false,
}

-- The costs of the steps.
Work.LIST_ELEMENT = 0.1 -- to push one to Keys.permits
Work.GLANCE = 2         -- to read or remove a member, or one field of its record
Work.RECORD = 8         -- to read a grant or a waiter, and to list, check or expire it
Work.WAITER = 22        -- to end a wait
Work.BYTE = 0.01        -- in addition, for names and labels

-- for_permits returns the cost of writing or removing the permits of a grant. Each repeats the holder's name.
function Work.for_permits(permits, member)
  return permits * (Work.GLANCE + Work.BYTE * #member / 2)
end

-- for_texts returns the cost of the texts of a grant or a waiter.
function Work.for_texts(entry)
  return Work.BYTE * (#entry.member + #entry.label + #entry.owner)
end

-- The limits of the phases of an admitted call. Each phase has its own, so that a backlog of expired leases or
-- of waiters does not keep holders from renewing.
Work.FOR_HOUSEKEEPING = 2000
Work.FOR_OPERATIONS = 5000

-- The limit of each phase of a call that is not admitted.
local BASE = 150
local PER_OPERATION = 30

local max_limit -- of a phase of this call

function Work.begin()
  Work.unfinished = false
  Work.behind = false
  max_limit = Call.admitted and Util.FOREVER or BASE + PER_OPERATION * #Call.members
end

-- start_phase replaces what is left with a new limit.
function Work.start_phase(limit)
  Work.left = limit < max_limit and limit or max_limit
end

-- allows reports whether a step may start. In an admitted call, the last step may exceed the limit, so that no step
-- is too large ever to run. The largest one fills a List of 100,000 permits, in about 15 ms.
function Work.allows(work)
  return Work.left > 0 and (work <= Work.left or Call.admitted)
end

function Work.spend(work)
  Work.left = Work.left - work
end

-- page_size returns how many steps of this cost are left, but at least 1.
function Work.page_size(cost)
  return math.max(1, math.floor(Work.left / cost))
end

-- fall_behind leaves work that changes the free permits for a later call.
function Work.fall_behind()
  Work.unfinished = true
  Work.behind = true
end

return Work
