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

// admit is login for the API, which can change semaphores.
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
	credentials, err := credentialsOf(r)
	if err != nil {
		return nil, err
	}
	session, err := commands.Login(connOf(r), credentials)
	if err == nil && s.cfg.Protected && session.User().AllowsAnonymous() && mayBeRebound(r) {
		return nil, errForeignHost
	}
	return session, err
}

// credentialsOf parses the Authorization header. It returns nil if there is none.
func credentialsOf(r *http.Request) (*server.Credentials, error) {
	scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	user, password, ok := r.BasicAuth()
	switch {
	case scheme == "":
		return nil, nil
	case strings.EqualFold(scheme, "Bearer"):
		if user, password, ok = strings.Cut(token, ":"); !ok {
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

// mayBeRebound reports whether the request could result from DNS rebinding, in which a web page points its own
// host name at this server. With TLS, the browser would reject the certificate.
func mayBeRebound(r *http.Request) bool {
	host := (&url.URL{Host: r.Host}).Hostname()
	return r.TLS == nil && host != "" && !strings.EqualFold(host, "localhost") && net.ParseIP(host) == nil
}
