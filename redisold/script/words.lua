-- words.lua is what scripts have in common, before they look at anything.

local call, pack, take_apart = redis.call, struct.pack, struct.unpack
local MARK, NEVER = '\0semserver:', math.huge
local MOST, MOST_PERMITS = 100000, 1000 -- capacity; permits of one holder
local PORTION = 500                     -- ended leases that are processed at once
local STATE = '<dddddddddddddddddddd'
local SETTINGS = '<dddddB'
local WAITED, RENEWAL, PAROLE = 1, 2, 4 -- flags of a grant

-- What is said of a request; refusal.go has the words.
local NO, YES, GRANTED, REPLAYED, JOINS, NUMBER = 0, 1, 2, 3, 4, 5
local NOSEM, CONFLICT, TOOMANY, ABOVE_MAXLEASE, MAXLEASE_SET, MAXHOLD_SET, PERMITS, CAPACITY = 6, 7, 8, 9, 10, 11, 12, 13
local SEMAPHORES, NO_MEMORY, IN_USE, EXISTS, BEYOND = 14, 15, 16, 17, 18
local GRANTS, ALIKE = 19, 20 -- of several requests at once: see plain.lua

-- A record is what a grant is: when its members are due, the end of its lease, the length of that, when it
-- was granted, token, slot, permits and flags; then what came with the request: a number that is to be added to
-- token and slot, ticket and label; then, where there are several permits, their slots as a text. So the first
-- part can be the same for all who are granted something at once, and the second is stored as it came.
local ISSUE, RECORD = '<ddddddHB', '<ddddddHBHI2c0I2c0' -- as they are written by struct.pack
