-- reply.lua collects the reply to the current call. reply.go decodes it.
--
-- The reply is an array of strings. The first one has the results, as a flat MessagePack list: the number of the
-- call, its time, its stamp, and then pairs. A pair is a kind, and then its value. Each executed operation adds
-- one pair. An event adds two: the waiter, and then the outcome of its wait. For example, a release that passes the permit
-- to one of the caller's waiters adds:
--
--   'number', 1,
--   'event', {member = 'worker-2', ticket = 17},
--   'grant', {token = 1800000000000001, remaining_ms = 30000, slots = {0}},
--
-- Other kinds are about the call as a whole, such as 'next_call_ms'. Reply.notes in reply.go lists them.
--
-- The other strings are for the server's copy; see journal.go. They are the semaphore's state before and after the call,
-- and then each member whose record the call has written, followed by that record. Packing them with the results would
-- cost Redis 6 % more time, because Lua hashes every byte of a new string.
--
-- A call that is repeated gets the same results, followed by their age in milliseconds.

local Reply = {}

local list
local length

-- All calls share strings, because a new table is slow.
local FIXED_STRINGS = 3
local strings = {'', '', ''}
local string_count = FIXED_STRINGS

local function drop_records()
  for i = string_count, FIXED_STRINGS + 1, -1 do
    strings[i] = nil
  end
  string_count = FIXED_STRINGS
end

function Reply.begin()
  list = {Call.number, Call.now, Gate.stamp, nil, nil, nil, nil, nil, nil} -- with room for a release, because growing is slow
  length = 3
  if string_count > FIXED_STRINGS then
    drop_records()
  end
end

-- add appends a pair. A missing value is sent as false.
--
-- A few kinds have a second_value. A table for the two values would cost Redis 8 % more time.
function Reply.add(kind, value, second_value)
  list[length + 1] = kind
  list[length + 2] = value or false
  length = length + 2
  if second_value then
    length = length + 1
    list[length] = second_value
  end
end

-- add_event appends the outcome of a wait.
function Reply.add_event(member, ticket, kind, value, second_value)
  Reply.add('event', {member = member, ticket = ticket})
  Reply.add(kind, value, second_value)
end

-- describe_end returns what reply.go decodes as a semaphore.Expiry.
function Reply.describe_end(grant)
  local ended_at = math.min(Call.now, grant.expires_at)
  return {
    member = grant.member,
    token = grant.token,
    permits = grant.permits,
    held_ms = math.max(0, ended_at - grant.granted_at),
    label = grant.label,
  }
end

-- add_expiry reports, for the server's event log, a grant that has ended without a release. reason is optional.
function Reply.add_expiry(grant, deleted, reason)
  local expiry = Reply.describe_end(grant)
  expiry.deleted = deleted
  expiry.reason = reason
  Reply.add('expired', expiry)
end

-- add_change reports a change for the server's history. change has the fields of a semaphore.Change; see change.go. An
-- operation must report its change before its result, because the server takes the user from the pending operation.
function Reply.add_change(change)
  Reply.add('changed', change)
end

-- add_records appends the first count elements of a list in which each member of Keys.grants is followed by its record.
function Reply.add_records(records, count)
  local into = strings
  local offset = string_count
  for i = 1, count do
    into[offset + i] = records[i]
  end
  string_count = offset + count
end

-- add_deletion reports that all grants have ended, including those that the reply has records of.
function Reply.add_deletion()
  Reply.add('all_ended', true)
  drop_records()
end

-- finish returns the reply. results is only given if they come from an earlier attempt.
function Reply.finish(before, after, results)
  strings[1] = results or cmsgpack.pack(list)
  strings[2] = before
  strings[3] = after
  return strings
end

-- waiters_in returns the members whose waits have ended in encoded results.
function Reply.waiters_in(results)
  local earlier = cmsgpack.unpack(results)
  local members = {}
  for i, value in ipairs(earlier) do
    if value == 'event' and type(earlier[i + 1]) == 'table' then
      table.insert(members, earlier[i + 1].member)
    end
  end
  return members
end

-- LONG_HEADERS has the lengths of MessagePack's array 16 and array 32, by their first byte.
local LONG_HEADERS = {[0xdc] = 3, [0xdd] = 5}

-- origin returns the number and the time of the call that encoded results belong to.
function Reply.origin(results)
  local header_bytes = LONG_HEADERS[string.byte(results)] or 1
  local _, number, executed_at = cmsgpack.unpack_limit(results, 2, header_bytes)
  return number, executed_at
end

return Reply
