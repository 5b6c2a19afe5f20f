package httpapi

import (
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/semserver/semserver/server"
)

// connKey is the context key of a request's connection.
type connKey struct{}

func connOf(r *http.Request) net.Conn { return r.Context().Value(connKey{}).(net.Conn) }

// admit authenticates an API request, and enforces TLS and the same-origin rule.
func (s *Server) admit(r *http.Request) (*server.Session, error) {
	if s.cfg.RequireTLS && r.TLS == nil {
		return nil, errTLSRequired
	}
	if s.crossOrigin.Check(r) != nil {
		return nil, errCrossOrigin
	}
	return s.login(r)
}

// login authenticates a request. It keeps no state, so reloaded users apply to the next request.
func (s *Server) login(r *http.Request) (*server.Session, error) {
	commands := s.commands.Load()
	if commands == nil {
		return nil, errStarting
	}
	credentials, err := credentialsOf(r, commands.HasUser)
	if err != nil {
		return nil, err
	}
	session, err := commands.Login(connOf(r), credentials)
	if err != nil {
		return nil, err
	}
	if s.cfg.RequirePassword && session.User().AllowsAnonymous() {
		return nil, errNoPassword
	}
	if s.cfg.Protected && session.User().AllowsAnonymous() && mayBeDNSRebinding(r) {
		return nil, errForeignHost
	}
	s.conns.markLoggedIn(connOf(r))
	return session, nil
}

// credentialsOf parses the Authorization header. It returns nil if there is none.
func credentialsOf(r *http.Request, isUser func(string) bool) (*server.Credentials, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	user, password, ok := r.BasicAuth()
	switch {
	case scheme == "":
		return nil, nil
	case strings.EqualFold(scheme, "Bearer"):
		if user, password, ok = strings.Cut(token, ":"); !ok || !isUser(user) {
			user, password = "", token
		}
	case !ok:
		return nil, errAuthScheme
	}
	if user == "" {
		user = "default"
	}
	return &server.Credentials{User: user, Password: password}, nil
}

// mayBeDNSRebinding reports whether the request could result from DNS rebinding, in which a web page points its own
// host name at this server. With TLS, the browser would reject the certificate.
func mayBeDNSRebinding(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	return r.TLS == nil && host != "" && !strings.EqualFold(host, "localhost") && net.ParseIP(host) == nil
}
