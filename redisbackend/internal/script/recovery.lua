-- recovery.lua handles the loss of Keys.holders, grants, slots, capacities or meta, as by an eviction or a DEL. Without
-- one of these keys, a new grant could exceed the capacity or a holder's CAPACITY, or get a slot that is in use. So the
-- semaphore stops granting, reports the loss, and resumes when all leases from before the loss have ended.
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
-- A recovery is the same whichever key was lost:
--
--   1. Drop the totals in Sem, the slots and the CAPACITY counts. Every holder now counts as a raw client's holder,
--      which needs none of that data.
--   2. Sweep (repair.lua): scan the records in Keys.grants, and add any missing live grant to Keys.holders.
--   3. Grant and renew nothing until all leases that are then in Keys.holders have ended.
--
-- For example, the lease of holder A ends in 30 s, that of B in 60 s, and an operator deletes Keys.holders. The next
-- acquire suspects the loss, and gets no permit. Then A tries to renew, which starts the recovery and fails. The sweep
-- puts A and B back. Grants resume after 60 s, or after 30 s if B has released its permit by then.
--
-- Invariant: Sem.recovery_ends_at is 0 outside a recovery. During a recovery, it is Util.FOREVER until the sweep has
-- ended, and then the time at which the last lease of step 3 ends.
-- Invariant: a recovery ends only when Keys.grants is empty, because step 1 has set the totals to 0.

local Recovery = {}

-- SAMPLE_SIZE is the number of random grants that check_holders looks up in Keys.holders.
local SAMPLE_SIZE = '16'

-- NEEDS_HOLDERS has the operations that cannot run while it is unclear who holds the permits.
local NEEDS_HOLDERS = {release = true, renew = true, resize = true, reconcile = true, delete = true}

-- sample_ends_at is the time at which the last grant in the latest sample of check_holders ends.
local sample_ends_at

-- last_score returns the highest score in Keys.holders up to a limit, or 0. A score is the time at which a grant ends.
local function last_score(limit)
  local last = redis.call('ZRANGE', Keys.holders, limit, '(0', 'BYSCORE', 'REV', 'LIMIT', '0', '1', 'WITHSCORES')
  return tonumber(last[2]) or 0
end

-- is_suspected reports whether this call suspects a loss, but has started no recovery.
function Recovery.is_suspected()
  return Permits.closed and Sem.recovery_ends_at == 0
end

-- remaining_ms returns the time until grants resume, for SEM.INFO and the server's log. It is 0 in the state open.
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

  -- Reload the cache of holders.lua, because the grants in it must now be read as raw holders.
  Holders.reset()
  Holders.prefetch(Call.members)
end

-- continue works on the sweep until that is finished. From then on, it moves Sem.recovery_ends_at to the end of the
-- last remaining lease, and ends the recovery if no lease remains.
function Recovery.continue()
  Reply.add('unaccounted', true) -- grants count as raw holders now, so the journal misses their ends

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
    local request = Call.unpack_map(Call.runs[i])

    -- A client looks up one holder to learn the token for a release, and sends none if it finds nobody.
    if NEEDS_HOLDERS[request.op] or request.only_member then
      return true
    end
  end
  return false
end

-- check_holders decides whether Keys.holders is lost. Recovery.detect calls it if the granted permits seem to be
-- neither held nor free. The key counts as intact if it has any grant from a random sample of Keys.grants.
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

  -- All grants have expired, so no holder needs a recovery. A raw client that frees the permits of expired holders
  -- leaves such records behind in Keys.grants. Let a sweep drop them.
  if sample_is_expired and sample_is_complete then
    Repair.restart_sweep()
    return
  end

  -- The sampled grants have expired, but another grant may be live. So grant nothing, drop only expired records, and
  -- let the next call decide. That is not safe if the capacity was lowered below Sem.granted_permits: dropping records
  -- lowers that total, and Recovery.detect could then miss a real loss.
  if sample_is_expired and grants_fit_capacity then
    Permits.closed = true
    Work.start_phase(Work.FOR_UPKEEP)
    Repair.sweep()
    Work.fall_behind()
    return
  end

  -- A live grant is missing from Keys.holders, but raw clients can cause that too. For example, one raw client has
  -- released our only grant. Another has popped that permit from the List, and has not sent its ZADD yet.
  --
  -- So if no operation needs the holders, refuse grants, but start no recovery yet. After a real loss, the recovery
  -- starts when a holder renews, or when the reconciler finds that the permits stay missing.
  if sample_has_live_grant and not call_needs_holders() then
    Permits.closed = true
    Repair.restart_sweep() -- the sweep runs in a later call, once the loss is no longer suspected
    return
  end
  Recovery.start()
end

-- detect starts a recovery if the sizes of the keys show a loss. The semaphore must have grants, and the call must have
-- no pending writes. Lifecycle.create detects the loss of Keys.meta.
function Recovery.detect()
  -- Skip these checks if the call only releases, and no waiter could get the freed permits. Such a call grants nothing,
  -- so it is safe even if one of the three keys is lost.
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

  -- Keys.holders has no expected size, because raw clients add and remove members. But raw clients only move permits
  -- between that key and the List of free permits, whereas a loss makes all granted permits vanish. For example, with
  -- capacity 5 and 2 permits granted, the two keys normally have 5 permits, and at most 3 after a loss.
  --
  -- The second condition is for a capacity that was lowered below the number of granted permits.
  local found = Permits.held + Permits.free
  local granted = Sem.granted_permits
  if found + granted <= Sem.capacity or (granted > Sem.capacity and found < granted) then
    check_holders()
  end
end

return Recovery
