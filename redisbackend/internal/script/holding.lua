-- holding.lua has the operations on a holder's grant. They answer 0 if there is no such grant, or no semaphore.

local Holding = {}

-- release takes member, token, owner, force, and optionally cost.
function Holding.release(request)
  local grant = Grants.find(request.member, request.token)
  if not grant or not Record.owner_matches(request, grant) then
    return 'number', 0
  end

  Grants.remove(grant)
  if request.cost then
    Throttle.settle(grant.cost, request.cost)
  end
  Sem.releases = Sem.releases + 1
  Sem.held_ms_total = Sem.held_ms_total + Call.now - grant.granted_at
  Sem.last_used_at = Call.now

  if request.token == 0 or request.force then
    -- The server's event log needs to know whose grant this was.
    return 'released', grant.token, grant.label
  end
  return 'number', 1
end

-- absence_reason returns why Grants.find has found no grant for a request. See semaphore.LeaseReason.
local function absence_reason(request)
  if not Sem.exists then
    return 'deleted'
  end
  return Grants.peek(request.member) and 'replaced' or 'not_held'
end

-- renew takes member, token and lease_ms, where 0 repeats the last lease. It answers the remaining time and a reason.
function Holding.renew(request)
  local message = Leases.request_error(request.lease_ms)
  if message then
    return 'error', message
  end
  local grant = Grants.find(request.member, request.token)
  if not grant then
    return 'lease', 0, absence_reason(request)
  end
  if Leases.is_past_max_hold(grant) then
    Leases.expire_now(grant)
    return 'lease', 0, 'max_hold'
  end

  grant.ticket = 0 -- a client has the grant, so it must not be revoked
  Leases.restart(grant, request.lease_ms > 0 and request.lease_ms or grant.lease_ms)
  Sem.renewals = Sem.renewals + 1
  return 'lease', Call.remaining(grant.expires_at), Grants.lease_reason(grant) or 'none'
end

-- check takes member and token. It answers 1 if that grant is valid.
function Holding.check(request)
  if request.token ~= 0 and Grants.find(request.member, request.token) then
    return 'number', 1
  end
  return 'number', 0
end

return Holding
