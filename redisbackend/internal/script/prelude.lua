-- prelude.lua has the shared declarations. Times are milliseconds on Redis's clock.
--
-- The files are concatenated. Each declares what later files may use, and keeps the rest inside a do block. That also
-- keeps the library below Lua's limit of 200 local variables.

local FOREVER = 1 / 0
local NONE = {} -- never modified

-- BUDGET is roughly how many permits one call may move, so that it blocks Redis for a few milliseconds at most.
local BUDGET = 500

-- Redis hides the standard library while it loads a function library, so the first call binds these.
local call, format, min, max, unpack, pack_record, unpack_record, unpack_message

local function bind()
  call, format, min, max, unpack = redis.call, string.format, math.min, math.max, _G.unpack
  pack_record, unpack_record, unpack_message = struct.pack, struct.unpack, cmsgpack.unpack
end

-- The keys of the semaphore. doc.go describes them.
local PERMITS, HOLDERS, META, GRANTS, SLOTS, LEASES, QUEUE, WAITERS, PARKED, RESERVED, REGISTRY, LAST_REPLY

-- The current call. Variables outlive a call, so main.lua resets them.
local now
local caller = {} -- the header of the call; see call.go
local batch_members, batch_requests -- per operation: its holder, and for an acquire a REQUEST_RECORD and its owner
local budget      -- what is left of BUDGET

-- The reply is a flat list of results. Each is a tag followed by its values; see reply.go.
local NULL, NUMBER, GRANT, GRANT_RUN, QUEUED, USAGE, INFO, HOLDER_PAGE, WAITER_PAGE = 0, 1, 2, 3, 4, 5, 6, 7, 8
local ERROR, CREATE_CONFLICT, CAPACITY_CONFLICT = 9, 10, 11
local EVENT, REQUEUE, DELETED = 12, 13, 14               -- an EVENT precedes the result that ends a wait
local CONFIG, RESYNC, SCHEDULE, EXPIRED = 15, 16, 17, 18 -- about the call as a whole
local RELEASED = 19
local results, results_length
local expired -- the values that describe the leases that expired in this call, or nil

-- reply appends up to five values to the reply.
local function reply(a, b, c, d, e)
  local list, n = results, results_length
  list[n + 1] = a
  if b == nil then results_length = n + 1; return end
  list[n + 2] = b
  if c == nil then results_length = n + 2; return end
  list[n + 3] = c; list[n + 4] = d; list[n + 5] = e
  results_length = n + (d == nil and 3 or e == nil and 4 or 5)
end

local function reject(message) reply(ERROR, message) end

-- ops maps the name of an operation to its function, which appends its result to the reply; see run_ops.
local ops = {}

-- decimal formats a command argument. Redis would convert a number with %.17g, which is several times slower.
local function decimal(n) return n == FOREVER and 'inf' or format('%d', n) end

-- remaining returns the time until a lease ends: at least 1, or -1 if it never does.
local function remaining(ends)
  if ends == FOREVER then return -1 end
  return ends > now and ends - now or 1
end

-- call_with runs a variadic command with a list of arguments, or with the first n of them, in chunks that fit on
-- Lua's stack. It returns the sum of the replies.
local function call_with(command, key, list, n)
  n = n or #list
  local sum = 0
  for i = 1, n, 2000 do sum = sum + call(command, key, unpack(list, i, n < i + 2000 and n or i + 1999)) end
  return sum
end
