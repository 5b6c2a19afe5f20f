-- slots.lua hands out the lowest free slot. SLOTS holds the free slots below sem.next_slot. Changes are
-- buffered, so a slot that is freed and taken in the same call never reaches Redis.

local reset_slots, take_slots, free_slot, store_slots, slot_rows

do

local stored_slots, stored_taken = {}, 0 -- the lowest members of SLOTS, and how many of them this call has taken
local freed_slots, freed_count = {}, 0   -- freed in this call; negated, so that table.sort puts the lowest last
local freed_sorted

function reset_slots()
  if stored_slots[1] or freed_slots[1] then stored_slots, freed_slots = {}, {} end
  stored_taken, freed_count, freed_sorted = 0, 0, true
end

-- load_slots ensures that stored_slots has n more slots, if that many exist. It reads ahead for the whole batch.
local function load_slots(n)
  local loaded = #stored_slots
  if loaded >= stored_taken + n or loaded >= sem.slot_gaps then return end
  if caller.demand < BUDGET then n = max(n, caller.demand) end
  local page = call('ZRANGE', SLOTS, decimal(loaded), decimal(loaded + n - 1))
  for i = 1, #page do stored_slots[loaded + i] = page[i] + 0 end
end

-- take_slots returns the n lowest free slots in ascending order.
function take_slots(n)
  if sem.slot_gaps > 0 then load_slots(n) end
  if not freed_sorted then table.sort(freed_slots) end
  local slots, last_freed, next_slot = {0}, freed_count, sem.next_slot
  for i = 1, n do
    local stored, freed = stored_slots[stored_taken + 1], last_freed > 0 and -freed_slots[last_freed]
    if freed and not (stored and stored < freed) then
      slots[i], freed_slots[last_freed] = freed, nil
      last_freed = last_freed - 1
    elseif stored then
      slots[i], stored_taken = stored, stored_taken + 1
    else
      slots[i], next_slot = next_slot, next_slot + 1
    end
  end
  sem.next_slot, freed_count, freed_sorted = next_slot, last_freed, true
  return slots
end

function free_slot(slot)
  if slot == sem.next_slot - 1 then
    sem.next_slot = slot
  else
    freed_count, freed_sorted = freed_count + 1, false
    freed_slots[freed_count] = -slot
  end
end

function store_slots()
  if sem.granted_permits == 0 and sem.next_slot > 0 then
    if sem.slot_gaps > 0 then call('ZREMRANGEBYRANK', SLOTS, '0', '-1') end
    sem.next_slot, sem.slot_gaps = 0, 0
    return reset_slots()
  end
  if stored_taken == 0 and freed_count == 0 then return end
  if stored_taken > 0 then call('ZREMRANGEBYRANK', SLOTS, '0', decimal(stored_taken - 1)) end
  local members = {}
  for i = 1, freed_count do
    local slot = format('%d', -freed_slots[i])
    members[2 * i - 1] = slot
    members[2 * i] = slot
  end
  sem.slot_gaps = sem.slot_gaps - stored_taken + call_with('ZADD', SLOTS, members)
  reset_slots()
end

-- slot_rows returns the highest slot in use plus one, by a binary search for the free slots at the top.
function slot_rows()
  store_slots()
  local low, high = sem.next_slot - sem.slot_gaps, sem.next_slot
  while low < high do
    local middle = math.floor((low + high) / 2)
    if call('ZCOUNT', SLOTS, middle, 'inf') == sem.next_slot - middle then high = middle else low = middle + 1 end
  end
  return low
end

end
