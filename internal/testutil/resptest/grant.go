package resptest

import "fmt"

// Grant is the reply to SEM.ACQUIRE. Leased is in milliseconds. Slots is set only if requested.
type Grant struct {
	Holder              string
	Token, Slot, Leased int64
	Replayed            bool
	Slots               []int64
}

// AsGrant decodes a grant.
func AsGrant(reply any) (Grant, error) {
	errNoGrant := fmt.Errorf("got %v, want a grant", reply)
	parts, ok := reply.([]any)
	if !ok || len(parts) < 5 {
		return Grant{}, errNoGrant
	}
	holder, ok := parts[0].(string)
	var numbers [4]int64
	for i := range numbers {
		n, isNumber := parts[i+1].(int64)
		ok, numbers[i] = ok && isNumber, n
	}
	if !ok {
		return Grant{}, errNoGrant
	}
	g := Grant{Holder: holder, Token: numbers[0], Slot: numbers[1], Leased: numbers[2], Replayed: numbers[3] == 1}
	if len(parts) == 6 {
		if g.Slots, ok = asSlots(parts[5]); !ok {
			return Grant{}, errNoGrant
		}
	}
	return g, nil
}

// asSlots expands a list of slot ranges.
func asSlots(reply any) (slots []int64, ok bool) {
	ranges, ok := reply.([]any)
	for _, r := range ranges {
		ends, isRange := r.([]any)
		if !isRange || len(ends) != 2 {
			return nil, false
		}
		first, isFirst := ends[0].(int64)
		last, isLast := ends[1].(int64)
		if !isFirst || !isLast {
			return nil, false
		}
		for slot := first; slot <= last; slot++ {
			slots = append(slots, slot)
		}
	}
	return slots, ok
}
