package proxy

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/client"
	"github.com/semserver/semserver/cmd/semctl/internal/run"
	"github.com/semserver/semserver/semaphore"
)

const (
	// hashDigits is the length of a hashed group. With 64 bits, a caller cannot find a value that has another tenant's group.
	hashDigits = 16

	// maxMethodLength limits how much of a request's method goes into its label.
	maxMethodLength = 16
)

// Headers names the request headers that describe a request. The names are canonical. An empty one means that there is no such header.
type Headers struct {
	Group     string
	HashGroup bool // the group is the start of the value's SHA-256 hash, because the value is a secret
	Priority  string
	Cost      string
}

// options returns the options that the headers of r ask for. The errors are meant for the caller. They never repeat a value.
func (h Headers) options(r *http.Request) ([]client.Option, error) {
	headers := []struct {
		name  string
		parse func(string) (client.Option, error)
	}{
		{h.Group, h.parseGroup},
		{h.Priority, parsePriority},
		{h.Cost, parseCost},
	}

	var options []client.Option
	for _, header := range headers {
		values := valuesOf(r, header.name)
		// If a gateway adds its value to that of the caller, taking either one would be a guess.
		if len(values) > 1 {
			return nil, fmt.Errorf("header %s is given twice", header.name)
		}
		if len(values) == 0 || values[0] == "" {
			continue
		}

		option, err := header.parse(values[0])
		if err != nil {
			return nil, fmt.Errorf("header %s %w", header.name, err)
		}
		options = append(options, option)
	}
	return options, nil
}

// valuesOf returns the values of a header, even of Host, which net/http moves out of r.Header.
func valuesOf(r *http.Request, name string) []string {
	if strings.EqualFold(name, "Host") {
		return []string{r.Host}
	}
	return r.Header.Values(name)
}

func (h Headers) parseGroup(value string) (client.Option, error) {
	// A tenant must not get a new group by a spelling that makes no difference to the upstream.
	switch h.Group {
	case "Host":
		value = hostName(value)
	case "Authorization", "Proxy-Authorization":
		value = withoutScheme(value)
	}

	if h.HashGroup {
		sum := sha256.Sum256([]byte(value))
		return client.Group(hex.EncodeToString(sum[:])[:hashDigits]), nil
	}
	if len(value) > semaphore.MaxName {
		return nil, fmt.Errorf("must be at most %d bytes", semaphore.MaxName)
	}
	return client.Group(value), nil
}

// hostName returns the part of Host by which servers choose a site. They ignore the case, the port and a final dot.
func hostName(host string) string {
	name := (&url.URL{Host: host}).Hostname()
	name = strings.TrimSuffix(name, ".")
	return strings.ToLower(name)
}

// withoutScheme returns the credentials in a value such as "Bearer KEY". Servers ignore the case of the scheme and the amount
// of space, and some accept other schemes or none.
func withoutScheme(value string) string {
	if end := strings.IndexAny(value, " \t"); end >= 0 {
		return strings.TrimSpace(value[end:])
	}
	return value
}

func parsePriority(value string) (client.Option, error) {
	priority, err := time.ParseDuration(value)
	if err != nil || priority < 0 || priority > semaphore.MaxPriority {
		return nil, fmt.Errorf("must be a duration from 0s to %.0fh, such as 30s", semaphore.MaxPriority.Hours())
	}
	return client.Priority(priority), nil
}

func parseCost(value string) (client.Option, error) {
	cost, err := strconv.ParseInt(value, 10, 64)
	if err != nil || cost < 1 || cost > semaphore.MaxAmount {
		return nil, fmt.Errorf("must be an integer from 1 to %d", int64(semaphore.MaxAmount))
	}
	return client.Cost(cost), nil
}

// labelOf describes a request in lists of holders and waiters. It leaves out the path, which can contain secrets.
func labelOf(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // a TCP address always has a port
	return fmt.Sprintf("%.*s from %s", maxMethodLength, r.Method, host)
}

// removeForgeries removes every header that an upstream could mistake for the proxy's own, or for one that the proxy has
// acted on. CGI and WSGI servers treat an underscore like a dash, so that includes Sem_Token and X_Tenant.
func (h Headers) removeForgeries(header http.Header) {
	for name := range header {
		dashed := http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-"))
		trusted := strings.HasPrefix(dashed, "X-Forwarded-") || slices.Contains([]string{h.Group, h.Priority, h.Cost}, dashed)
		isAlias := trusted && dashed != name
		if isAlias || strings.HasPrefix(dashed, "Sem-") {
			delete(header, name)
		}
	}
}

// copyHeaders copies those of the named headers that exist.
func copyHeaders(to, from http.Header, names ...string) {
	for _, name := range names {
		if values, ok := from[name]; ok {
			to[name] = values
		}
	}
}

// setPermitHeaders tells the upstream the fencing token and the slots of each permit. The headers follow the variables of
// "semctl run": Sem-Token-2 belongs to the second permit, and Sem-Token to the first.
func setPermitHeaders(header http.Header, permits []*client.Permit) {
	set := func(suffix string, p *client.Permit) {
		if !p.Held() {
			return // the request has failed open
		}
		header.Set("Sem-Token"+suffix, strconv.FormatInt(p.Token(), 10))
		header.Set("Sem-Slot"+suffix, strconv.FormatInt(p.Slot(), 10))
		header.Set("Sem-Slots"+suffix, run.FormatSlots(p))
	}

	for i, p := range permits {
		if i == 0 {
			set("", p)
		}
		set("-"+strconv.Itoa(i+1), p)
	}
}
