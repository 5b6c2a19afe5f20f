-- reply.lua collects the reply to the current call. reply.go decodes it.
--
-- The reply is a MessagePack map. Its field "results" is a flat list of pairs: a kind, and then its value. Each
-- executed operation adds one pair. An event adds two: the waiter, and then the outcome of its wait. For example, a
-- release that passes the permit to one of the caller's waiters adds:
--
--   'number', 1,
--   'event', {member = 'worker-2', ticket = 17},
--   'grant', {token = 1800000000000001, remaining_ms = 30000, slots = {0}},

local Reply = {
  -- fields is the map. Other modules add the fields that are about the call as a whole.
  fields = nil,
}

local results -- Reply.fields.results
local length  -- of results

function Reply.begin()
  results = {}
  length = 0
  Reply.fields = {results = results}
end

-- add appends the result of an operation. A missing value is sent as false.
--
-- Only the kinds 'released', 'lease' and 'no_permit' use second_value. A table for the two values would cost Redis 8 %
-- more time.
function Reply.add(kind, value, second_value)
  results[length + 1] = kind
  results[length + 2] = value or false
  length = length + 2
  if second_value then
    length = length + 1
    results[length] = second_value
  end
end

-- add_event appends the outcome of a wait.
function Reply.add_event(member, ticket, kind, value, second_value)
  Reply.add('event', {member = member, ticket = ticket})
  Reply.add(kind, value, second_value)
end

-- add_expiry reports, for the server's event log, a grant that has ended without a release.
function Reply.add_expiry(grant, deleted)
  local ended_at = math.min(Call.now, grant.expires_at)
  Reply.fields.expired = Reply.fields.expired or {}
  table.insert(Reply.fields.expired, {
    member = grant.member,
    token = grant.token,
    permits = grant.permits,
    held_ms = math.max(0, ended_at - grant.granted_at),
    label = grant.label,
    deleted = deleted,
  })
end

function Reply.encode()
  return cmsgpack.pack(Reply.fields)
end

return Reply
