package semfile

import (
	"errors"
	"math"
	"regexp"
	"time"
)

var errNotADuration = errors.New("must be a duration such as 300ms, 5s, 1h30m or 7d")

// timeTerm matches the first number of a duration, and its unit.
var timeTerm = regexp.MustCompile(`^([\d.]+) ?([a-z]+) ?`)

// ParseTime parses every duration in a flag or a file. It is like [time.ParseDuration], but also takes days of 24 hours,
// as in "7d", and units that are spelled out, as in "5min" or "2 hours".
func ParseTime(text string) (time.Duration, error) {
	d, err := time.ParseDuration(text)
	if err == nil {
		return d, nil
	}

	var total time.Duration
	for {
		term := timeTerm.FindStringSubmatch(text)
		if term == nil {
			return 0, errNotADuration
		}
		unit, factor := goUnit(term[2])
		d, err := time.ParseDuration(term[1] + unit)
		if err != nil || d > (math.MaxInt64-total)/factor {
			return 0, errNotADuration
		}
		total += d * factor

		text = text[len(term[0]):]
		if text == "" {
			return total, nil
		}
	}
}

// goUnit expresses a unit as a multiple of one that package time knows. It returns an unknown unit unchanged.
func goUnit(name string) (unit string, factor time.Duration) {
	switch name {
	case "sec", "secs", "second", "seconds":
		return "s", 1
	case "min", "mins", "minute", "minutes":
		return "m", 1
	case "hr", "hrs", "hour", "hours":
		return "h", 1
	case "d", "day", "days":
		return "h", 24
	default:
		return name, 1
	}
}
