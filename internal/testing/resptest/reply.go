package resptest

import (
	"fmt"
	"strings"
)

// IsError reports whether reply is an error with the given code.
func IsError(reply any, code string) bool {
	e, ok := reply.(Error)
	return ok && e.Code() == code
}

// Fields decodes a list of names and values, such as the reply to SEM.INFO. Any other reply has no fields.
func Fields(reply any) map[string]string {
	fields := map[string]string{}
	list, _ := reply.([]any)
	for i := 0; i+1 < len(list); i += 2 {
		fields[fmt.Sprint(list[i])] = fmt.Sprint(list[i+1])
	}
	return fields
}

// Numbers is like Fields, but returns only the integers.
func Numbers(reply any) map[string]int64 {
	numbers := map[string]int64{}
	list, _ := reply.([]any)
	for i := 0; i+1 < len(list); i += 2 {
		if n, ok := list[i+1].(int64); ok {
			numbers[fmt.Sprint(list[i])] = n
		}
	}
	return numbers
}

// InfoFields decodes the "name:value" lines of a reply to INFO.
func InfoFields(reply any) map[string]string {
	fields := map[string]string{}
	text, _ := reply.(string)
	for line := range strings.Lines(text) {
		name, value, ok := strings.Cut(strings.TrimSpace(line), ":")
		if ok {
			fields[name] = value
		}
	}
	return fields
}

// Grant is the reply to SEM.ACQUIRE.
type Grant struct {
	Holder   string
	Token    int64
	Slot     int64
	Leased   int64 // milliseconds
	Replayed bool
	Slots    []int64 // only with DETAILS
}

// AsGrant decodes a plain grant.
func AsGrant(reply any) (Grant, error) {
	errNoGrant := fmt.Errorf("got %v, want a grant", reply)
	parts, _ := reply.([]any)
	if len(parts) != 5 {
		return Grant{}, errNoGrant
	}

	holder, ok := parts[0].(string)
	if !ok {
		return Grant{}, errNoGrant
	}
	numbers, ok := asIntegers(parts[1:5])
	if !ok {
		return Grant{}, errNoGrant
	}
	return Grant{Holder: holder, Token: numbers[0], Slot: numbers[1], Leased: numbers[2], Replayed: numbers[3] == 1}, nil
}

// IsRefusal reports whether the reply to SEM.ACQUIRE with DETAILS means "no permit".
func IsRefusal(reply any) bool {
	list, _ := reply.([]any)
	for i := 0; i < len(list); i += 2 {
		if list[i] == "retry_after_ms" {
			return true
		}
	}
	return false
}

// AsDetailedGrant decodes a grant with DETAILS.
func AsDetailedGrant(reply any) (Grant, error) {
	fields := map[string]any{}
	list, _ := reply.([]any)
	for i := 0; i+1 < len(list); i += 2 {
		fields[fmt.Sprint(list[i])] = list[i+1]
	}

	g, err := AsGrant([]any{fields["holder"], fields["token"], fields["slot"], fields["lease_ms"], fields["replayed"]})
	slots, ok := asSlots(fields["slots"])
	if err != nil || !ok {
		return Grant{}, fmt.Errorf("got %v, want a grant", reply)
	}
	g.Slots = slots
	return g, nil
}

// asSlots expands a list of slot ranges.
func asSlots(reply any) (slots []int64, ok bool) {
	ranges, ok := reply.([]any)
	if !ok {
		return nil, false
	}
	for _, r := range ranges {
		ends, ok := asIntegers(r)
		if !ok || len(ends) != 2 || ends[1] < ends[0] {
			return nil, false
		}
		for slot := ends[0]; slot <= ends[1]; slot++ {
			slots = append(slots, slot)
		}
	}
	return slots, true
}

func asIntegers(reply any) (integers []int64, ok bool) {
	list, ok := reply.([]any)
	if !ok {
		return nil, false
	}
	for _, element := range list {
		n, ok := element.(int64)
		if !ok {
			return nil, false
		}
		integers = append(integers, n)
	}
	return integers, true
}
