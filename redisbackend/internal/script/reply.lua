-- reply.lua collects the reply to the current call. reply.go decodes it.
--
-- The reply is a MessagePack map. Its field "results" is a flat list with the result of each executed operation.
-- A result is a kind, such as 'number', 'error' or 'grant', followed by its value. Between the results stand events,
-- which end the waits of the calling server. An event names the waiter, and is followed by the result of its acquire.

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

-- add appends the result of an operation. Some kinds have no value. Only 'released' has a second one, because a table
-- for each release would cost Redis 8 % more time.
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
function Reply.add_event(member, ticket, kind, value)
  Reply.add('event', {member = member, ticket = ticket})
  Reply.add(kind, value)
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
