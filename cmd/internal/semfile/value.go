package semfile

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/semaphore"
)

// The errors of these parsers are phrases such as "must be …". The caller names the key or flag.

// ParseCount parses a number of permits or waiters, 0 or more.
func ParseCount(text string) (int64, error) { return parseInt(text, 0, semaphore.MaxCapacity) }

// ParseLimit is like ParseCount, for a setting that 0 or "none" switches off.
func ParseLimit(text string) (int64, error) {
	if isNone(text) {
		return 0, nil
	}
	return ParseCount(text)
}

// isNone reports whether text is the word that semctl prints for a setting that is off.
func isNone(text string) bool { return strings.EqualFold(text, "none") }

// ParseWeight parses the weight of a group.
func ParseWeight(text string) (int64, error) { return parseInt(text, 1, semaphore.MaxWeight) }

// ParseAmount parses the amount or the burst of a rate or budget.
func ParseAmount(text string) (int64, error) { return parseInt(text, 1, semaphore.MaxAmount) }

// ParseMinToken parses a floor for fencing tokens.
func ParseMinToken(text string) (int64, error) { return parseInt(text, 0, semaphore.MaxMinToken) }

func parseInt(text string, low, high int64) (int64, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < low || n > high {
		return 0, fmt.Errorf("must be an integer from %d to %d", low, high)
	}
	return n, nil
}

// ParseDuration parses a setting such as "1h30m", which "0" or "none" switches off. It rounds up to whole milliseconds,
// the unit of the protocol.
func ParseDuration(text string) (time.Duration, error) {
	if isNone(text) {
		return 0, nil
	}
	return parseDuration(text, 0, semaphore.MaxDuration)
}

func parseDuration(text string, low, high time.Duration) (time.Duration, error) {
	d, err := ParseTime(text)
	switch {
	case err != nil:
		return 0, err
	case d < low:
		return 0, fmt.Errorf("must be at least %s", FormatDuration(low))
	case d > high:
		return 0, fmt.Errorf("must be at most %s", FormatDuration(high))
	}
	return (d + time.Millisecond - 1).Truncate(time.Millisecond), nil
}

// FormatDuration is like Duration.String, but writes "1h" instead of "1h0m0s".
func FormatDuration(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

var bareUnit = regexp.MustCompile(`^[a-z]+$`)

// ParseRate parses a rate or budget such as "10/s" or "950/5m". For "0" and "none", which mean no limit, both results are 0.
func ParseRate(text string) (amount int64, period time.Duration, err error) {
	if text == "0" || isNone(text) {
		return 0, 0, nil
	}
	amountText, periodText, found := strings.Cut(text, "/")
	if !found {
		return 0, 0, errors.New("must be an amount per period, such as 10/s or 950/5m, or none")
	}
	amountText = strings.TrimSpace(amountText)
	periodText = strings.TrimSpace(periodText)
	if bareUnit.MatchString(periodText) {
		periodText = "1" + periodText
	}

	amount, err = ParseAmount(amountText)
	if err != nil {
		return 0, 0, fmt.Errorf("the amount %w", err)
	}
	period, err = parseDuration(periodText, time.Millisecond, semaphore.MaxPeriod)
	if err != nil {
		return 0, 0, fmt.Errorf("the period %w", err)
	}
	return amount, period, nil
}

// FormatRate formats a rate or a budget as ParseRate takes it, such as 950/1m. It does not round.
func FormatRate(amount int64, period time.Duration) string {
	if amount == 0 {
		return "0"
	}
	return fmt.Sprintf("%d/%s", amount, FormatDuration(period))
}
