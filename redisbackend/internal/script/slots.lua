-- slots.lua gives each granted permit the lowest free slot number.
--
-- Keys.slots is a ZSET of gaps: the free slots below Sem.next_slot, each scored by its own number.
--
-- Invariant: each slot below Sem.next_slot is either a gap or belongs to exactly one record in Keys.grants.
-- Invariant: Sem.slot_gaps is the size of Keys.slots.
--
-- Changes are buffered, so a slot that is freed and taken in the same call never reaches Redis.

local Slots = {}

-- MAX_READ_AHEAD is how many gaps a call reads before it needs them.
local MAX_READ_AHEAD = 500

local gaps = {}      -- the lowest members of Keys.slots, in ascending order
local gaps_taken = 0 -- how many of them this call has taken

-- freed is a stack of the slots that this call has freed. They are negated, so that table.sort puts the lowest
-- slot on top without a comparison function, which would be several times slower.
local freed = {}
local freed_count = 0
local freed_is_sorted = true

-- reset drops the buffered changes.
function Slots.reset()
  if not gaps[1] and freed_count == 0 then
    return
  end
  gaps = {}
  gaps_taken = 0
  freed = {}
  freed_count = 0
  freed_is_sorted = true
end

-- load_gaps ensures that gaps has count more slots to take, if that many exist.
local function load_gaps(count)
  local loaded = #gaps
  if loaded >= gaps_taken + count or loaded >= Sem.slot_gaps then
    return
  end

  -- demand is how many permits the whole batch asks for. Unless that is large, read the gaps for all of them now.
  if Call.demand <= MAX_READ_AHEAD then
    count = math.max(count, Call.demand)
  end
  local page = redis.call('ZRANGE', Keys.slots, Util.decimal(loaded), Util.decimal(loaded + count - 1))
  for i = 1, #page do
    gaps[loaded + i] = tonumber(page[i])
  end
end

-- take returns the count lowest free slots in ascending order.
function Slots.take(count)
  if Sem.slot_gaps > 0 then
    load_gaps(count)
  end
  if not freed_is_sorted then
    Work.spend(freed_count)
    table.sort(freed)
    freed_is_sorted = true
  end

  local slots = {nil} -- with room for one
  local next_slot = Sem.next_slot
  for i = 1, count do
    local lowest_gap = gaps[gaps_taken + 1]
    local lowest_freed = freed_count > 0 and -freed[freed_count]
    if lowest_freed and (not lowest_gap or lowest_freed < lowest_gap) then
      slots[i] = lowest_freed
      freed[freed_count] = nil
      freed_count = freed_count - 1
    elseif lowest_gap then
      slots[i] = lowest_gap
      gaps_taken = gaps_taken + 1
    else
      slots[i] = next_slot
      next_slot = next_slot + 1
    end
  end
  Sem.next_slot = next_slot
  return slots
end

function Slots.free(slot)
  if slot == Sem.next_slot - 1 then
    Sem.next_slot = slot
    return
  end
  freed_count = freed_count + 1
  freed[freed_count] = -slot
  freed_is_sorted = false
end

-- free_all makes every slot free.
function Slots.free_all()
  if Sem.slot_gaps > 0 then
    redis.call('ZCARD', Keys.slots) -- fails on a key of another type, which UNLINK would delete
    Keys.write('UNLINK', Keys.slots)
  end
  Sem.next_slot = 0
  Sem.slot_gaps = 0
  Slots.reset()
end

function Slots.store()
  -- During a restore, the gaps may be the first steps of Slots.extend.
  if Sem.granted_permits == 0 and Sem.next_slot > 0 and Sem.restoring_at == 0 then
    Slots.free_all()
  end
  if gaps_taken == 0 and freed_count == 0 then
    return
  end

  if gaps_taken > 0 then
    Keys.write('ZREMRANGEBYRANK', Keys.slots, '0', Util.decimal(gaps_taken - 1))
  end
  local new_gaps = {}
  for i = 1, freed_count do
    local slot = Util.decimal(-freed[i])
    new_gaps[2 * i - 1] = slot -- as the score
    new_gaps[2 * i] = slot     -- as the member
  end
  Sem.slot_gaps = Sem.slot_gaps - gaps_taken + Keys.write_list('ZADD', Keys.slots, new_gaps)
  Slots.reset()
end

-- are_next reports whether an ascending list has exactly the slots from Sem.next_slot on.
local function are_next(slots)
  return slots[1] == Sem.next_slot and slots[#slots] == Sem.next_slot + #slots - 1
end

-- add_gaps_up_to raises Sem.next_slot above a slot.
local function add_gaps_up_to(last)
  for slot = Sem.next_slot, last do
    freed_count = freed_count + 1
    freed[freed_count] = -slot
    freed_is_sorted = false
  end
  Sem.next_slot = math.max(Sem.next_slot, last + 1)
end

-- extend prepares Slots.claim, by turning all slots up to the highest of a list into gaps. It returns false if the work
-- limit has allowed only a part of that.
function Slots.extend(slots)
  local first = Sem.next_slot
  local highest = slots[#slots]
  if highest < first or are_next(slots) then
    return true
  end

  local last = math.min(highest, first + Work.page_size(Work.GLANCE) - 1)
  Work.spend(Work.GLANCE * (last - first + 1))
  add_gaps_up_to(last)
  return last == highest
end

-- claim takes the slots of an ascending list, or returns false if one of them is in use.
function Slots.claim(slots)
  if are_next(slots) then
    Sem.next_slot = Sem.next_slot + #slots
    return true
  end

  add_gaps_up_to(slots[#slots]) -- Slots.free may have lowered Sem.next_slot since Slots.extend
  Slots.store()

  local wanted = {}
  for i, slot in ipairs(slots) do
    wanted[i] = Util.decimal(slot)
  end
  for _, is_gap in ipairs(redis.call('ZMSCORE', Keys.slots, unpack(wanted))) do
    if not is_gap then
      return false
    end
  end
  Sem.slot_gaps = Sem.slot_gaps - Keys.write_list('ZREM', Keys.slots, wanted)
  return true
end

-- fencing_rows returns the highest slot in use plus one, for the field of that name in SEM.INFO. That is less than
-- Sem.next_slot if the slots just below it are gaps.
function Slots.fencing_rows()
  Slots.store()

  -- Binary search for the start of those gaps.
  local low = Sem.next_slot - Sem.slot_gaps
  local high = Sem.next_slot
  while low < high do
    local middle = math.floor((low + high) / 2)
    local gaps_from_middle = redis.call('ZCOUNT', Keys.slots, middle, 'inf')
    if middle + gaps_from_middle == Sem.next_slot then
      high = middle
    else
      low = middle + 1
    end
  end
  return low
end

return Slots
