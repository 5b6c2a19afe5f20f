-- issuer.lua is the only place where free permits become held, and where tokens are made.
--
-- Invariant: a new token exceeds all earlier tokens of the semaphore. Tokens follow Redis's clock in microseconds,
-- so that this also holds after Redis has lost its data.
--
-- In case the clock goes back as well, a server sends the highest token that it has seen with the calls of all its
-- semaphores. It must not do so with tokens that MINTOKEN has put ahead of the clock. The other semaphores would then
-- be ahead too, and their tokens would go back after a loss of data. Sem.tokens_raised marks such tokens.

local Issuer = {}

-- raise_tokens makes all new tokens exceed the given one.
function Issuer.raise_tokens(token)
  if token <= Sem.last_token then
    return
  end
  Sem.last_token = token
  if token > Call.token_floor then
    Sem.tokens_raised = 1
  end
end

-- take_tokens returns the first of count consecutive new tokens.
function Issuer.take_tokens(count)
  if Sem.last_token <= Call.token_floor then
    if not Sem.is_plain then
      Sem.tokens_raised = 0 -- the clock has caught up
    end
    Sem.last_token = Call.token_floor
  end
  local first = Sem.last_token + 1
  Sem.last_token = first + count - 1
  return first
end

-- issue grants free permits to one or more new holders, on the same terms. The caller must have checked
-- Capacity.prepare, Repair.ensure_slots and Throttle.is_open.
--
-- terms has the fields permits, cost, capacity, origin and lease_ms of each grant, and gets those of the lease. permits
-- must be 1 if there are several holders.
--
-- members and requesters are parallel lists: the holders, and what Record.encode_requester packs for each. Only count
-- of them are used, from the index first on, so that the lists of a batch need no copy.
--
-- It returns a table like that of Grants.describe. With several holders, holder number i has slots[i] and the token
-- token + i - 1.
function Issuer.issue(terms, members, requesters, first, count)
  local total = count * terms.permits
  assert(count == 1 or terms.permits == 1, 'grants that are issued together must have one permit each')
  assert(Permits.fit(total), 'a grant would exceed the capacity')
  if Sem.throttled == 1 then
    assert(count == 1, 'a throttle admits one grant at a time')
    Throttle.take(terms.cost)
  end
  Permits.take(total)
  local first_token = Issuer.take_tokens(count)
  local slots = Slots.take(total)

  terms.granted_at = Call.now
  Leases.start(terms, terms.lease_ms)
  Grants.add_to_totals(terms, count)
  Capacity.note_grant(terms.capacity)

  -- This loop decides how fast a pipeline of acquires is, so all that the grants share is computed before it.
  local packed_terms = Record.encode_terms(terms)
  local score = Util.decimal(terms.score)
  local has_optional_parts = terms.permits > 1 or terms.expires_at ~= terms.score
  local more_slots = ''
  if terms.permits > 1 then
    more_slots = cmsgpack.pack(unpack(slots, 2))
  end
  local tail = Record.encode_tail(terms.cost, more_slots)
  local offset = first - 1
  for i = 1, count do
    local member = members[offset + i]
    local fence = Record.encode_fence(first_token + i - 1, slots[i])
    Holders.put(member, score, packed_terms .. fence .. requesters[offset + i] .. tail)
    if has_optional_parts then
      Grants.write_optional_parts(member, terms)
    end
  end

  return {
    token = first_token,
    remaining_ms = Call.remaining(terms.expires_at),
    reason = Grants.lease_reason(terms),
    slots = slots,
    operator_capacity = Sem.operator_capacity(),
  }
end

return Issuer
