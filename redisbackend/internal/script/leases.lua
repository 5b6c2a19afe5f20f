-- leases.lua applies the settings LEASE, MAXLEASE, MAXHOLD and QUARANTINE. A requested lease of 0 is the default.

local Leases = {}

-- limit_error explains why this MAXLEASE or MAXHOLD forbids a requested lease, if one does. 0 is no limit.
function Leases.limit_error(lease_ms, max_lease_ms, max_hold_ms)
  if lease_ms == Util.FOREVER and max_lease_ms > 0 then
    return string.format(Errors.PERSIST_FORBIDDEN, 'MAXLEASE', max_lease_ms)
  end
  if lease_ms == Util.FOREVER and max_hold_ms > 0 then
    return string.format(Errors.PERSIST_FORBIDDEN, 'MAXHOLD', max_hold_ms)
  end
  if max_lease_ms > 0 and lease_ms > max_lease_ms then
    return string.format(Errors.LEASE_TOO_LONG, lease_ms, max_lease_ms)
  end
  return nil
end

-- request_error is limit_error for the semaphore's settings.
function Leases.request_error(lease_ms)
  if lease_ms == 0 then
    return nil
  end
  return Leases.limit_error(lease_ms, Sem.max_lease_ms, Sem.max_hold_ms)
end

-- set_end sets the expires_at and score of a grant.
function Leases.set_end(grant, expires_at)
  grant.expires_at = expires_at
  if grant.origin == Record.RAW then
    grant.score = expires_at -- no quarantine, because a raw holder has no record to keep expires_at in
  else
    grant.score = expires_at + Sem.quarantine_ms
  end
end

-- default_length returns the lease of a request that names none.
local function default_length()
  if Sem.lease_ms > 0 then
    return Sem.lease_ms
  end
  return Call.caller.default_lease_ms
end

-- end_within_max_lease returns the end of a lease that starts now.
local function end_within_max_lease(lease_ms)
  if Sem.max_lease_ms > 0 then
    return Call.now + math.min(lease_ms, Sem.max_lease_ms)
  end
  return Call.now + lease_ms
end

-- start sets the lease_ms, expires_at and score of a grant, for a lease that starts now.
function Leases.start(grant, lease_ms)
  if lease_ms == 0 then
    lease_ms = default_length()
  end
  grant.lease_ms = lease_ms

  local expires_at = end_within_max_lease(lease_ms)
  if Sem.max_hold_ms > 0 then
    expires_at = math.min(expires_at, grant.granted_at + Sem.max_hold_ms)
  end
  Leases.set_end(grant, expires_at)
end

-- promised_end returns until when a grant stays held, even if the settings no longer allow that.
--
-- PERSIST is not kept, or MAXLEASE and MAXHOLD would never apply. Its holder gets one default lease to stop its work.
function Leases.promised_end(grant)
  if grant.expires_at ~= Util.FOREVER then
    return grant.expires_at
  end
  return end_within_max_lease(default_length())
end

-- is_past_max_hold reports whether a grant is too old for another lease. That happens only after MAXHOLD was lowered.
function Leases.is_past_max_hold(grant)
  return Sem.max_hold_ms > 0 and grant.granted_at + Sem.max_hold_ms < Call.now
end

-- restart gives a grant a new lease, and stores it.
function Leases.restart(grant, lease_ms)
  Leases.start(grant, lease_ms)
  Grants.write(grant)
end

return Leases
