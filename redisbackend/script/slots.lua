-- slots.lua hands out the lowest free slot. SLOTS holds the free slots below sem.next_slot. Changes are
-- buffered, so a slot that is freed and taken in the same call never reaches Redis.

local stored_slots, stored_taken -- the lowest members of SLOTS, and how many of them this call has taken
local freed_slots, freed_sorted  -- freed in this call; negated, so that table.sort puts the lowest last

local function reset_slots()
  stored_slots, stored_taken, freed_slots, freed_sorted = {}, 0, {}, true
end

local function lowest_stored_slot()
  if not stored_slots[stored_taken + 1] then
    local last = stored_taken + max(stored_taken, caller.batch_size - 1)
    for i, slot in ipairs(call('ZRANGE', SLOTS, decimal(stored_taken), decimal(last))) do
      stored_slots[stored_taken + i] = slot + 0
    end
  end
  return stored_slots[stored_taken + 1]
end

local function take_slot()
  local stored = stored_taken < sem.free_slots and lowest_stored_slot()
  local n = #freed_slots
  if n > 0 then
    if not freed_sorted then table.sort(freed_slots) end
    freed_sorted = true
    local slot = -freed_slots[n]
    if not stored or slot < stored then
      freed_slots[n] = nil
      return slot
    end
  end
  if stored then
    stored_taken = stored_taken + 1
    return stored
  end
  local slot = sem.next_slot
  sem.next_slot = slot + 1
  return slot
end

local function free_slot(slot)
  if slot == sem.next_slot - 1 then
    sem.next_slot = slot
  else
    freed_slots[#freed_slots + 1], freed_sorted = -slot, false
  end
end

local function store_slots()
  if sem.recorded == 0 and sem.next_slot > 0 then
    call('UNLINK', SLOTS)
    sem.next_slot, sem.free_slots = 0, 0
    return reset_slots()
  end
  if stored_taken == 0 and #freed_slots == 0 then return end
  if stored_taken > 0 then call('ZREMRANGEBYRANK', SLOTS, '0', decimal(stored_taken - 1)) end
  local members = {}
  for i = 1, #freed_slots do
    local slot = format('%d', -freed_slots[i])
    members[2 * i - 1] = slot
    members[2 * i] = slot
  end
  sem.free_slots = sem.free_slots - stored_taken + call_with('ZADD', SLOTS, members)
  reset_slots()
end

-- slot_rows returns the highest slot in use plus one, by a binary search for the free slots at the top.
local function slot_rows()
  store_slots()
  local low, high = sem.next_slot - sem.free_slots, sem.next_slot
  while low < high do
    local middle = math.floor((low + high) / 2)
    if call('ZCOUNT', SLOTS, middle, 'inf') == sem.next_slot - middle then high = middle else low = middle + 1 end
  end
  return low
end
