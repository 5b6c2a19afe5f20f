-- errors.lua has the errors that clients see. The first word is the error's code. An error that also exists in
-- cluster mode must have the same text in both modes. TestAgreesWithClusterMode checks that.

local Errors = {
  NO_SEMAPHORE = 'NOSEM no such semaphore',
  NO_SEMAPHORE_TO_ACQUIRE = 'NOSEM no such semaphore; add CAPACITY to create it',
  NO_SEMAPHORE_TO_CHANGE = 'NOSEM no such semaphore; check the name, or create it first',
  NO_SEMAPHORE_TO_RECONCILE = 'NOSEM no such semaphore; add CAPACITY to adopt one that was created directly in Redis',
  OUT_OF_MEMORY = 'OOM Redis is out of memory; the request was not applied',
  SUPERSEDED = 'SUPERSEDED a newer request from the same holder has replaced this one in the queue',
  HOLDER_IN_USE = 'INUSE another process uses this holder ID; use a new HOLDER, or add FRESH to take it over',
  OTHER_REVISION = 'CONFLICT the semaphore has changed since this revision; read it again with SEM.INFO',
  PAST_MAX_HOLD = "CONFLICT this holder's grant is older than MAXHOLD; release it, or use a new HOLDER",
  PERMITS_IN_USE = 'INUSE permits of this semaphore are held; add FORCE to delete it anyway',

  -- The others are arguments for string.format.
  CAPACITY_LIMIT = 'ERR the capacity must be 0 to %d in Redis mode, not %d',
  SEMAPHORE_LIMIT = 'ERR there are %d semaphores, and --max-semaphores is %d; a template with idle deletes unused ones sooner',
  DEFAULT_LEASE_TOO_LONG = 'ERR LEASE %d would exceed MAXLEASE %d',
  LEASE_TOO_LONG = "ERR LEASE %d exceeds this semaphore's MAXLEASE of %d ms",
  PERSIST_FORBIDDEN = 'ERR PERSIST is not allowed on this semaphore: its %s is %d ms',
  TOO_MANY_PERMITS = 'TOOMANY %d permits requested, but the capacity is %d',
  PERMITS_LIMIT = 'TOOMANY %d permits requested, but the limit in Redis mode is %d',
  COST_TOO_HIGH = 'TOOMANY COST is %d, but the budget is %d',
  HOLDS_OTHER_PERMITS = 'CONFLICT this holder has %d permits under token %d, not %d',
  AWAITS_OTHER_PERMITS = 'CONFLICT this holder is waiting for %d permits, not %d',
  MAXWAITERS_REACHED = 'QUEUEFULL the queue has reached MAXWAITERS (%d)',
  QUEUE_FULL = 'QUEUEFULL the queue has reached --max-waiters (%d)',
  SERVER_FULL = 'QUEUEFULL the total number of waiters has reached --max-waiters-all (%d)',
}

return Errors
