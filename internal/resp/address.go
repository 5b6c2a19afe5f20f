package resp

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strconv"
	"strings"
	"unicode"
)

// DefaultPort is the port of an address that has none.
const DefaultPort = "7360"

// Address is one entry of a list of servers.
type Address struct {
	Addr     string // host:port, or the path of a Unix socket
	TLS      bool   // the scheme is rediss
	Username string
	Password string // empty unless the entry is a URL with a login
}

// ParseAddresses parses addresses, each of which may be a comma-separated list. An entry is host,
// host:port, redis://[user:password@]host[:port][/0], the same with rediss, /path or unix:/path.
//
// An error names the entry by its number and never quotes it, because any part of an invalid list may be a piece
// of a password.
func ParseAddresses(lists []string) ([]Address, error) {
	list := strings.Join(lists, ",")
	entries := strings.Split(list, ",")
	addresses := make([]Address, len(entries))
	for i, entry := range entries {
		address, err := parseAddress(strings.TrimSpace(entry))
		if err != nil {
			return nil, fmt.Errorf("address %d of %d: %w", i+1, len(entries), err)
		}

		// A password that contains ",/" splits its URL into two entries that both parse:
		// "redis://user:12,/ab@host" yields the host "user" and the socket "/ab@host". Reject that, or a piece
		// of the password would be logged as an address.
		if strings.Contains(address.Addr, "@") && strings.Contains(list, "://") {
			return nil, fmt.Errorf("address %d of %d: it looks like the end of a URL; percent-encode a comma in a password", i+1, len(entries))
		}
		addresses[i] = address
	}
	return addresses, nil
}

func parseAddress(entry string) (Address, error) {
	path := strings.TrimPrefix(entry, "unix:")
	switch {
	case entry == "":
		return Address{}, errors.New("it is empty")
	case strings.ContainsFunc(entry, unicode.IsSpace):
		return Address{}, errors.New("it contains a space; separate addresses with commas")
	case strings.HasPrefix(path, "/") && strings.Contains(path, "?"): // as in ?password=, which errors would repeat
		return Address{}, errors.New("a socket takes no parameters")
	case strings.HasPrefix(path, "/"):
		return Address{Addr: path}, nil
	case strings.Contains(entry, "://"):
		return parseURL(entry)
	}
	addr, err := parseHostPort(entry)
	return Address{Addr: addr}, err
}

func parseURL(entry string) (Address, error) {
	u, err := url.Parse(entry)
	switch {
	case err != nil: // do not wrap err, because it quotes the URL with its password
		return Address{}, errors.New("it is not a valid URL; percent-encode special characters in a password")
	case u.Scheme != "redis" && u.Scheme != "rediss":
		return Address{}, errors.New("the scheme must be redis or rediss")
	case strings.ContainsAny(entry, "?#"):
		return Address{}, errors.New("it must not contain ? or #; percent-encode them in a password")
	case u.Path != "" && u.Path != "/" && u.Path != "/0":
		return Address{}, errors.New("the database must be 0; percent-encode a slash in a password")
	}

	addr, err := parseHostPort(u.Host)
	if err != nil {
		return Address{}, err
	}
	password, _ := u.User.Password()
	if u.User != nil && password == "" {
		return Address{}, errors.New("the login must have the form user:password or :password")
	}
	return Address{Addr: addr, TLS: u.Scheme == "rediss", Username: u.User.Username(), Password: password}, nil
}

// parseHostPort returns host:port, with the default port if text has none.
func parseHostPort(text string) (string, error) {
	if isIPv6(text) {
		return net.JoinHostPort(text, DefaultPort), nil
	}
	hasPort := strings.Contains(text, ":") && !strings.HasSuffix(text, "]")
	if !hasPort {
		text += ":" + DefaultPort
	}

	host, port, err := net.SplitHostPort(text)
	validHost := isHostName(host)
	if strings.HasPrefix(text, "[") {
		validHost = isIPv6(host)
	}
	if err != nil || !validHost {
		return "", errors.New("it has no valid host (examples: sem1, 10.0.0.1:7360, [::1]:7360, /run/semserver.sock)")
	}

	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil || n == 0 {
		return "", errors.New("the port must be 1 to 65535")
	}
	return net.JoinHostPort(host, port), nil
}

func isIPv6(text string) bool {
	ip, err := netip.ParseAddr(text)
	return err == nil && ip.Is6()
}

// isHostName reports whether text can be a host name or an IPv4 address. It rejects a bare number, which is most
// likely a port whose host was forgotten.
func isHostName(text string) bool {
	if strings.HasPrefix(text, ".") || strings.Contains(text, "..") {
		return false // an empty label
	}
	isInvalid := func(r rune) bool { return !strings.ContainsRune("abcdefghijklmnopqrstuvwxyz0123456789.-_", r) }
	isNotDigit := func(r rune) bool { return r < '0' || r > '9' }
	return !strings.ContainsFunc(strings.ToLower(text), isInvalid) && strings.ContainsFunc(text, isNotDigit)
}
