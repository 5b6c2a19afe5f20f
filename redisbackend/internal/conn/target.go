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

// CanFailOver reports whether the deployment replaces a master that has failed.
func (t Target) CanFailOver() bool { return t.Mode == Sentinel || t.Mode == Cluster }

// ParseURL parses a URL of one of these forms. "rediss" in place of "redis" selects TLS.
//
//	redis://[user:password@]host[:port][/db]
//	redis-sentinel://[user:password@]host[:port],.../MASTER[?db=n]
//	redis-cluster://[user:password@]host[:port],...
//	unix:[//user:password@]/path[?db=n]
//
// Errors never quote the URL, because any part of a malformed one may be the password.
func ParseURL(text string) (Target, error) {
	u, err := splitURL(text)
	if err != nil {
		return Target{}, err
	}

	t := Target{TLS: strings.HasPrefix(u.scheme, "rediss"), Username: u.username, Password: u.password}
	switch u.scheme {
	case "unix":
		err = t.parseUnix(u)
	case "redis", "rediss":
		err = t.parseStandalone(u)
	case "redis-sentinel", "rediss-sentinel":
		err = t.parseSentinel(u)
	case "redis-cluster", "rediss-cluster":
		err = t.parseCluster(u)
	default:
		err = errors.New("unknown scheme; use redis://, redis-sentinel://, redis-cluster:// (rediss for TLS) or unix:/path")
	}
	if err != nil {
		return Target{}, err
	}
	return t, nil
}

// urlParts is a URL of the form scheme://username:password@hosts/path?query.
type urlParts struct {
	scheme, username, password, hosts, path, query string
}

// splitURL is like url.Parse, which does not accept a list of hosts.
func splitURL(text string) (urlParts, error) {
	if strings.Contains(text, "#") {
		return urlParts{}, errors.New("# must be written as %23")
	}

	var u urlParts
	scheme, rest, _ := strings.Cut(text, ":")
	u.scheme = strings.ToLower(scheme)
	rest, u.query, _ = strings.Cut(strings.TrimPrefix(rest, "//"), "?")
	u.hosts, u.path, _ = strings.Cut(rest, "/")
	if at := strings.LastIndexByte(u.hosts, '@'); at >= 0 {
		u.username, u.password, _ = strings.Cut(u.hosts[:at], ":")
		u.hosts = u.hosts[at+1:]
	}

	// An unescaped / or ? in a password is taken for the end of the hosts, so the @ lands in the path or the query. The
	// URL of a Unix socket is exempt: it has no host, and its path may contain an @.
	if u.hosts != "" && strings.Contains(u.path+u.query, "@") {
		return urlParts{}, errors.New("in a password, write / as %2F and ? as %3F; after the host, write @ as %40")
	}

	for _, part := range []*string{&u.username, &u.password, &u.path} {
		unescaped, err := url.PathUnescape(*part)
		if err != nil {
			return urlParts{}, errors.New("% must be followed by two hexadecimal digits")
		}
		*part = unescaped
	}
	return u, nil
}

func (t *Target) parseUnix(u urlParts) error {
	if u.hosts != "" || u.path == "" {
		return errors.New("a socket URL has a path and no host: unix:/path")
	}
	t.Mode = Standalone
	t.Unix = true
	t.Addrs = []string{"/" + u.path}
	return t.parseDB("", u.query)
}

func (t *Target) parseStandalone(u urlParts) error {
	if strings.Contains(u.hosts, ",") {
		return errors.New("redis:// takes one host; for several, use redis-sentinel:// or redis-cluster://")
	}
	t.Mode = Standalone
	if err := t.parseHosts(u.hosts, "6379"); err != nil {
		return err
	}
	return t.parseDB(u.path, u.query)
}

func (t *Target) parseSentinel(u urlParts) error {
	if u.path == "" {
		return errors.New("missing master name: redis-sentinel://host:port,.../MASTER")
	}
	t.Mode = Sentinel
	t.Master = u.path
	if err := t.parseHosts(u.hosts, "26379"); err != nil {
		return err
	}
	return t.parseDB("", u.query)
}

func (t *Target) parseCluster(u urlParts) error {
	if u.path != "" || u.query != "" {
		return errors.New("a Redis Cluster has one database, so its URL takes no path or parameters")
	}
	t.Mode = Cluster
	return t.parseHosts(u.hosts, "6379")
}

func (t *Target) parseHosts(hosts, defaultPort string) error {
	for addr := range strings.SplitSeq(hosts, ",") {
		hasPort := strings.Contains(addr, ":") && !strings.HasSuffix(addr, "]") // "]" ends an IPv6 address
		if !hasPort {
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
	scheme := "redis"
	if t.TLS {
		scheme = "rediss"
	}
	login := url.PathEscape(t.Username)
	if t.Password != "" {
		login += ":***"
	}
	if login != "" {
		login += "@"
	}
	query := ""
	if t.DB != 0 {
		query = "?db=" + strconv.Itoa(t.DB)
	}

	location := login + strings.Join(t.Addrs, ",")
	switch {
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
