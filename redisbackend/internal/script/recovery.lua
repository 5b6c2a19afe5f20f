-- recovery.lua has the one rule for the loss of Keys.holders, grants, slots, capacities or meta: fail closed, say so,
-- and start clean when the leases of that moment have ended. Without one of these keys, a new grant could exceed the
-- capacity or a holder's CAPACITY, or get a slot that is in use.
--
-- During a call, a semaphore is in one of three states:
--
--   state       Permits.closed  Sem.recovery_ends_at  meaning
--   open        false           0                     The call has found no loss.
--   suspected   true            0                     Keys.holders may be lost, so the call grants nothing.
--   recovering  true            above 0               A key is lost, so no call grants or renews anything.
--
-- A suspicion is not stored. The next call starts in the state open, and check_holders decides again.
--
-- A recovery does not ask which key was lost. It drops the totals, the slots and the capacities, and treats every
-- holder as a raw one, which has none of those. Its first step is a sweep (repair.lua), after which Keys.holders shows
-- every lease that it or Keys.grants knew of. Nothing is granted or renewed until the last of them is gone.
--
-- Invariant: Sem.recovery_ends_at is 0 outside a recovery. In one, it is Util.FOREVER until the sweep has ended, and
-- then the highest score among those leases.
-- Invariant: a recovery ends only when Keys.grants is empty, so that the totals of 0 are right.

local Recovery = {}

-- SAMPLE_SIZE is how many records are looked up to tell whether Keys.holders has any of them.
local SAMPLE_SIZE = '16'

-- NEEDS_HOLDERS has the operations that cannot run while it is unclear who holds the permits.
local NEEDS_HOLDERS = {release = true, renew = true, resize = true, reconcile = true, delete = true}

-- sample_ends_at is the highest score in the last sample of check_holders.
local sample_ends_at

-- last_score returns the highest score in Keys.holders up to a limit, or 0.
local function last_score(limit)
  local last = redis.call('ZRANGE', Keys.holders, limit, '(0', 'BYSCORE', 'REV', 'LIMIT', '0', '1', 'WITHSCORES')
  return tonumber(last[2]) or 0
end

-- is_suspected reports whether this call suspects a loss, but has started no recovery.
function Recovery.is_suspected()
  return Permits.closed and Sem.recovery_ends_at == 0
end

-- remaining_ms returns the time until grants resume, as clients see it, or 0 if they have not stopped.
function Recovery.remaining_ms()
  if not Permits.closed then
    return 0
  end
  if Recovery.is_suspected() then
    return Call.remaining(sample_ends_at)
  end
  return Call.remaining(Sem.recovery_ends_at)
end

-- start begins a recovery. The call must have no pending writes, and Recovery.continue must follow.
function Recovery.start()
  Keys.write('UNLINK', Keys.leases)
  Slots.free_all()
  Capacity.forget_grants()
  Sem.grant_count = 0
  Sem.granted_permits = 0
  Sem.extra_permits = 0
  Sem.quarantined_permits = 0

  Sem.recovery_ends_at = Util.FOREVER
  Permits.closed = true
  Repair.restart_sweep()

  -- The cache has grants that count as raw holders now.
  Holders.reset()
  Holders.prefetch(Call.members)
end

-- continue shortens the recovery if holders have left, and ends it after the last one.
function Recovery.continue()
  local is_new = Sem.sweep_from > 0
  if is_new then
    Repair.sweep()
    if Sem.sweep_from > 0 then
      Work.fall_behind()
      return
    end
    Grants.expire_due(Keys.holders)
  end

  Holders.store()
  Sem.recovery_ends_at = last_score(Sem.recovery_ends_at)
  Permits.closed = Sem.recovery_ends_at > 0

  if not Permits.closed and redis.call('HLEN', Keys.grants) > 0 then
    Recovery.start() -- Keys.holders was lost during the recovery
    Recovery.continue()
  elseif is_new then
    Reply.add('recovery_ms', Recovery.remaining_ms())
  end
end

local function call_needs_holders()
  for i = 2, #Call.runs, 2 do
    if NEEDS_HOLDERS[Call.unpack_map(Call.runs[i]).op] then
      return true
    end
  end
  return false
end

-- check_holders starts a recovery if Keys.holders has none of the grants, given that their permits are not free either.
local function check_holders()
  local sample = redis.call('HRANDFIELD', Keys.grants, SAMPLE_SIZE, 'WITHVALUES')
  sample_ends_at = 0
  for i = 1, #sample, 2 do
    if redis.call('ZSCORE', Keys.holders, sample[i]) then
      return
    end
    local score = Record.score_and_permits(sample[i + 1])
    sample_ends_at = math.max(sample_ends_at, score)
  end

  local sample_has_live_grant = sample_ends_at >= Call.now
  local sample_is_expired = #sample > 0 and not sample_has_live_grant
  local sample_is_complete = #sample == 2 * Sem.grant_count
  local grants_fit_capacity = Sem.granted_permits <= Sem.capacity

  -- A raw client that returns the permits of expired holders leaves their records. Those protect nobody, so a sweep drops them.
  if sample_is_expired and sample_is_complete then
    Repair.restart_sweep()
    return
  end

  -- The sample may have missed a live grant. So grant nothing, drop only expired records, and let the next call decide.
  -- That is not safe after a shrink, where Recovery.detect could no longer see a loss without those records.
  if sample_is_expired and grants_fit_capacity then
    Permits.closed = true
    Work.start_phase(Work.FOR_UPKEEP)
    Repair.sweep()
    Work.fall_behind()
    return
  end

  -- For a moment, raw clients can leave the very same keys: one has released our last grant, and another has popped that
  -- permit and is about to add itself. So a call that can leave the question open only grants nothing. After a real loss,
  -- a holder soon renews, or the reconciler finds that the permits stay missing.
  if sample_has_live_grant and not call_needs_holders() then
    Permits.closed = true
    Repair.restart_sweep() -- it runs once the permits have turned up
    return
  end
  Recovery.start()
end

-- detect starts a recovery if the sizes of the keys show a loss. The semaphore must have grants, and the call no pending
-- writes. Lifecycle.create detects the loss of Keys.meta.
function Recovery.detect()
  -- A release does no harm after the loss of a private key, unless it passes its permit to a waiter.
  local is_harmless = Call.only_releases and Sem.is_plain
  if not is_harmless then
    local sizes_differ = redis.call('HLEN', Keys.grants) ~= Sem.grant_count
      or (Sem.slot_gaps > 0 and redis.call('ZCARD', Keys.slots) ~= Sem.slot_gaps)
      or (Sem.higher_capacities > 0 and redis.call('ZCARD', Keys.capacities) ~= Sem.higher_capacities)
    if sizes_differ then
      Recovery.start()
      return
    end
  end

  -- The size of Keys.holders proves nothing, because raw clients change it. But they move permits between that key and
  -- the List, whereas a loss takes all granted permits away. After a shrink, those can be more than the capacity.
  local found = Permits.held + Permits.free
  local granted = Sem.granted_permits
  if found + granted <= Sem.capacity or (granted > Sem.capacity and found < granted) then
    check_holders()
  end
end

return Recovery
