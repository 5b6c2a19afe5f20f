package conn

import (
	"cmp"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
)

// Mode is the kind of Redis deployment. The URL's scheme selects it.
type Mode string

// The supported deployments.
const (
	Standalone Mode = "standalone"
	Sentinel   Mode = "sentinel"
	Cluster    Mode = "cluster"
)

// Target is a parsed Redis URL.
type Target struct {
	Mode     Mode
	Addrs    []string // host:port of the server, the Sentinels or some Cluster nodes
	Unix     bool     // Addrs holds the path of a Unix socket instead
	TLS      bool
	Master   string // the master's name in Sentinel mode
	DB       int
	Username string
	Password string
}

// ParseURL parses a URL of one of these forms. "rediss" in place of "redis" selects TLS.
//
//	redis://[user:password@]host[:port][/db]
//	redis-sentinel://[user:password@]host[:port],.../MASTER[?db=n]
//	redis-cluster://[user:password@]host[:port],...
//	unix:[//user:password@]/path[?db=n]
//
// Errors never quote the URL, because any part of a malformed one may be the password.
func ParseURL(text string) (Target, error) {
	// url.Parse does not accept a list of hosts.
	scheme, rest, _ := strings.Cut(text, ":")
	rest, query, _ := strings.Cut(strings.TrimPrefix(rest, "//"), "?")
	hosts, path, _ := strings.Cut(rest, "/")
	var username, password string
	if at := strings.LastIndexByte(hosts, '@'); at >= 0 {
		username, password, _ = strings.Cut(hosts[:at], ":")
		hosts = hosts[at+1:]
	}
	if strings.Contains(text, "#") {
		return Target{}, errors.New("# must be written as %23")
	}
	for _, part := range []*string{&username, &password, &path} {
		var err error
		if *part, err = url.PathUnescape(*part); err != nil {
			return Target{}, errors.New("% must be followed by two hexadecimal digits")
		}
	}

	scheme = strings.ToLower(scheme)
	t := Target{TLS: strings.HasPrefix(scheme, "rediss"), Username: username, Password: password}
	switch scheme {
	case "unix":
		if hosts != "" || path == "" {
			return Target{}, errors.New("a socket URL has a path and no host: unix:/path")
		}
		t.Mode, t.Unix, t.Addrs = Standalone, true, []string{"/" + path}
		err := t.parseDB("", query)
		return t, err
	case "redis", "rediss":
		if strings.Contains(hosts, ",") {
			return Target{}, errors.New("redis:// takes one host; for several, use redis-sentinel:// or redis-cluster://")
		}
		t.Mode = Standalone
		err := cmp.Or(t.parseHosts(hosts, "6379"), t.parseDB(path, query))
		return t, err
	case "redis-sentinel", "rediss-sentinel":
		if path == "" {
			return Target{}, errors.New("missing master name: redis-sentinel://host:port,.../MASTER")
		}
		t.Mode, t.Master = Sentinel, path
		err := cmp.Or(t.parseHosts(hosts, "26379"), t.parseDB("", query))
		return t, err
	case "redis-cluster", "rediss-cluster":
		if path != "" || query != "" {
			return Target{}, errors.New("a Redis Cluster has one database, so its URL takes no path or parameters")
		}
		t.Mode = Cluster
		err := t.parseHosts(hosts, "6379")
		return t, err
	}
	return Target{}, errors.New("unknown scheme; use redis://, redis-sentinel://, redis-cluster:// (rediss for TLS) or unix:/path")
}

func (t *Target) parseHosts(hosts, defaultPort string) error {
	for addr := range strings.SplitSeq(hosts, ",") {
		if !strings.Contains(addr, ":") || strings.HasSuffix(addr, "]") {
			addr += ":" + defaultPort
		}
		host, port, err := net.SplitHostPort(addr)
		if err != nil || host == "" {
			return errors.New("an address must be host or host:port")
		}
		if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
			return errors.New("a port must be a number from 1 to 65535")
		}
		t.Addrs = append(t.Addrs, addr)
	}
	return nil
}

// parseDB reads the database number from the path or the query. Both may be empty.
func (t *Target) parseDB(path, query string) error {
	db, ok := strings.CutPrefix(query, "db=")
	switch {
	case query == "":
		db = cmp.Or(path, "0")
	case !ok || strings.Contains(db, "&"):
		return errors.New("the only supported parameter is db=n")
	case path != "" && path != "0":
		return errors.New("the database is given twice, in the path and as a parameter")
	}
	n, err := strconv.ParseUint(db, 10, 31)
	if err != nil {
		return errors.New("invalid database number")
	}
	t.DB = int(n)
	return nil
}

// String returns the URL with the password masked.
func (t Target) String() string {
	scheme, login, query := "redis", url.PathEscape(t.Username), ""
	if t.TLS {
		scheme = "rediss"
	}
	if t.Password != "" {
		login += ":***"
	}
	if login != "" {
		login += "@"
	}
	if t.DB != 0 {
		query = "?db=" + strconv.Itoa(t.DB)
	}
	switch location := login + strings.Join(t.Addrs, ","); {
	case t.Unix && login == "":
		return "unix:" + location + query
	case t.Unix:
		return "unix://" + location + query
	case t.Mode == Sentinel:
		return scheme + "-sentinel://" + location + "/" + url.PathEscape(t.Master) + query
	case t.Mode == Cluster:
		return scheme + "-cluster://" + location
	default:
		return scheme + "://" + location + "/" + strconv.Itoa(t.DB)
	}
}
