-- bucket.lua is a token bucket. It gains amount tokens evenly over each period, and holds at most burst.
--
-- It follows the rules of fsm/bucket.go. That one stores the time at which it is full, which takes 128-bit products.
-- Lua has only doubles, so this one stores its level: a number of tokens with a fraction, negative in debt.
--
-- Timers are late, and a bucket with a burst of 1 would lose that delay at every grant. So a grant may start early by a
-- small slack. To pay for that, the amount refills over the period plus the slack.

local Bucket = {}

local MAX_SLACK_US = 10000

-- A bucket holds at most the tokens of 100 years, whatever its BURST. With a debt, it lacks at most twice as many. That
-- keeps a delay within the range of Go's time.Duration, and a level exact enough to gain the tokens of a microsecond.
local MAX_REFILL_US = 100 * 365 * 24 * 3600 * 1e6

-- Rounding errors up to these sizes are ignored. Otherwise a level that should be exactly 1 could count as less.
local TOLERANCE_US = 0.001
local TOLERANCE_TOKENS = 1e-9

-- new returns a bucket, or nil if the amount is 0. A level above the burst is cut off.
function Bucket.new(amount, period_ms, burst, level)
  if amount == 0 then
    return nil
  end
  local period_us = 1000 * period_ms
  local slack_us = math.min(MAX_SLACK_US, period_us / 100)
  local token_us = (period_us + slack_us) / amount
  local bucket = {
    amount = amount,
    burst = math.min(burst, math.ceil(MAX_REFILL_US / token_us)),
    level = 0,
    slack_us = slack_us,
    token_us = token_us, -- the time in which it gains one token
  }
  Bucket.add(bucket, level)
  return bucket
end

-- add adds tokens, up to the burst. A negative number takes tokens, and may leave a debt.
function Bucket.add(bucket, tokens)
  local lowest = bucket.burst - 2 * MAX_REFILL_US / bucket.token_us
  bucket.level = math.max(lowest, math.min(bucket.level + tokens, bucket.burst))
end

-- change returns the bucket for a new setting, or nil if the amount is 0. If old is nil, it starts full. Otherwise it
-- keeps the level, a larger burst adds the difference, and a debt is cut so that the next grant is at most one period
-- away.
function Bucket.change(old, amount, period_ms, burst)
  local bucket = Bucket.new(amount, period_ms, burst, math.huge)
  if not bucket or not old then
    return bucket
  end
  if bucket.amount == old.amount and bucket.token_us == old.token_us and bucket.burst == old.burst then
    return old
  end

  -- What was spent of an allowance stays spent. Otherwise an increase and its rollback would refill it.
  local is_allowance = old.burst == old.amount and bucket.burst == amount
  local level = old.level
  if is_allowance or bucket.burst > old.burst then
    level = level + (bucket.burst - old.burst)
  end
  bucket.level = math.max(1 - amount, math.min(level, bucket.burst))
  return bucket
end

function Bucket.refill(bucket, elapsed_us)
  Bucket.add(bucket, elapsed_us / bucket.token_us)
end

-- delay_us returns the time until the bucket has the one token that a grant needs. The bucket may be nil.
function Bucket.delay_us(bucket)
  if not bucket then
    return 0
  end
  return math.max(0, (1 - bucket.level) * bucket.token_us - bucket.slack_us - TOLERANCE_US)
end

-- whole_tokens returns the level, rounded down.
function Bucket.whole_tokens(bucket)
  return math.floor(bucket.level + TOLERANCE_TOKENS)
end

-- is_full also accepts nil.
function Bucket.is_full(bucket)
  return not bucket or bucket.level == bucket.burst
end

return Bucket
