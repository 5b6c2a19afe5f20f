package server

import (
	"slices"
	"strings"

	"github.com/semserver/semserver/semaphore"
)

// Nothing here is cached by clients, so nothing is ever invalidated. Tracking is accepted because some
// clients insist on it when they connect, and described as they asked for it.

// tracking is what a client has asked for by CLIENT TRACKING.
type tracking struct {
	on, bcast, optIn, optOut, noLoop bool
	redirect                         int64 // id of the connection that would be told; 0: this one
	prefixes                         []string
}

// errSwitched refuses another mode while tracking is on.
func errSwitched(what string) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeInvalid,
		"You can't switch %s before disabling tracking for this client, and then re-enabling it with a different mode.", what)
}

func runClientTracking(c *conn, args [][]byte) error {
	asked, err := c.parseTracking(args[3:])
	if err == nil {
		switch strings.ToUpper(string(args[2])) {
		case "ON":
			err = c.track(asked)
		case "OFF":
			c.tracking = tracking{}
		default:
			err = errSyntax
		}
	}
	if err != nil {
		c.refuse(err)
		return nil
	}
	c.out.ok()
	return nil
}

func (c *conn) parseTracking(args [][]byte) (tracking, *semaphore.Error) {
	t := tracking{on: true}
	for ; len(args) > 0; args = args[1:] {
		word := strings.ToUpper(string(args[0]))
		switch {
		case word == "BCAST":
			t.bcast = true
		case word == "OPTIN":
			t.optIn = true
		case word == "OPTOUT":
			t.optOut = true
		case word == "NOLOOP":
			t.noLoop = true
		case word == "PREFIX" && len(args) > 1 && len(args[1]) > semaphore.MaxName:
			return t, semaphore.Errorf(semaphore.CodeInvalid, "prefix is longer than %d bytes", semaphore.MaxName)
		case word == "PREFIX" && len(args) > 1:
			t.prefixes = append(t.prefixes, string(args[1]))
			args = args[1:]
		case word == "REDIRECT" && len(args) > 1:
			if err := t.redirectTo(c.server, args[1]); err != nil {
				return t, err
			}
			args = args[1:]
		default:
			return t, errSyntax
		}
	}
	return t, nil
}

func (t *tracking) redirectTo(s *Server, id []byte) *semaphore.Error {
	n, ok := whole(id)
	switch {
	case t.redirect != 0:
		return refusal("A client can only redirect to a single other client")
	case !ok:
		return errNoInteger
	case s.client(uint64(n)) == nil:
		return refusal("The client ID you want redirect to does not exist")
	}
	t.redirect = n
	return nil
}

// track turns tracking on as it was asked for, unless that contradicts itself or what is on already.
func (c *conn) track(asked tracking) *semaphore.Error {
	now := c.tracking
	switch {
	case !asked.bcast && len(asked.prefixes) > 0:
		return refusal("PREFIX option requires BCAST mode to be enabled")
	case now.on && now.bcast != asked.bcast:
		return errSwitched("BCAST mode on/off")
	case asked.bcast && (asked.optIn || asked.optOut):
		return refusal("OPTIN and OPTOUT are not compatible with BCAST")
	case asked.optIn && asked.optOut:
		return refusal("You can't specify both OPTIN mode and OPTOUT mode")
	case asked.optIn && now.optOut, asked.optOut && now.optIn:
		return errSwitched("OPTIN/OPTOUT mode")
	}
	if err := overlap(now.prefixes, asked.prefixes); err != nil {
		return err
	}
	asked.prefixes = slices.Compact(slices.Sorted(slices.Values(append(asked.prefixes, now.prefixes...))))
	if limit := maxSubscriptions; len(asked.prefixes) > limit {
		return semaphore.Errorf(semaphore.CodeInvalid, "more than %d prefixes on one connection", limit)
	}
	c.tracking = asked
	return nil
}

// overlap refuses prefixes of which one begins with another.
func overlap(old, asked []string) *semaphore.Error {
	collide := func(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
	for i, a := range asked {
		for _, b := range old {
			if a != b && collide(a, b) {
				return errOverlap(a, "an existing prefix", b)
			}
		}
		for _, b := range asked[i+1:] {
			if collide(a, b) {
				return errOverlap(a, "another provided prefix", b)
			}
		}
	}
	return nil
}

func errOverlap(a, which, b string) *semaphore.Error {
	return semaphore.Errorf(semaphore.CodeInvalid, "Prefix '%s' overlaps with %s '%s'. Prefixes for a single client must not overlap.",
		printable([]byte(a)), which, printable([]byte(b)))
}

func runClientTrackingInfo(c *conn, _ [][]byte) error {
	t := c.tracking
	flags := []string{"off"}
	if t.on {
		flags[0] = "on"
	}
	for _, f := range []struct {
		set  bool
		word string
	}{{t.bcast, "bcast"}, {t.optIn, "optin"}, {t.optOut, "optout"}, {t.noLoop, "noloop"}} {
		if f.set {
			flags = append(flags, f.word)
		}
	}
	c.out.mapping(3)
	c.out.bulk("flags")
	c.out.set(len(flags))
	for _, f := range flags {
		c.out.bulk(f)
	}
	c.out.bulk("redirect")
	c.out.number(t.target())
	c.out.bulk("prefixes")
	c.out.array(len(t.prefixes))
	for _, p := range t.prefixes {
		c.out.bulk(p)
	}
	return nil
}

// target is the connection that would be told: 0 this one, -1 none.
func (t tracking) target() int64 {
	if !t.on {
		return -1
	}
	return t.redirect
}

func runClientGetRedir(c *conn, _ [][]byte) error {
	c.out.number(c.tracking.target())
	return nil
}

func runClientCaching(c *conn, args [][]byte) error {
	var err *semaphore.Error
	switch word := strings.ToUpper(string(args[2])); {
	case !c.tracking.on:
		err = refusal("CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
	case word == "YES" && !c.tracking.optIn:
		err = refusal("CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.")
	case word == "NO" && !c.tracking.optOut:
		err = refusal("CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.")
	case word != "YES" && word != "NO":
		err = errSyntax
	}
	if err != nil {
		c.refuse(err)
		return nil
	}
	c.out.ok()
	return nil
}
