package httpapi

// ClientPort says where the server speaks the Redis protocol.
type ClientPort struct {
	Address string `json:"client_address"` // host:port as bound, or the path of a Unix socket
	TLS     bool   `json:"client_tls"`
}

type identity struct {
	User        string   `json:"user"`
	Mode        string   `json:"mode"`
	Anonymous   bool     `json:"anonymous"` // the request had no credentials
	Permissions []string `json:"permissions"`
	SomeGroups  bool     `json:"some_groups,omitempty"`
	GrafanaURL  string   `json:"grafana_url,omitempty"`
	MaxLeaseMS  int64    `json:"max_lease_ms"`
	ClientPort
}

func (s *Server) whoAmI(r *request) response {
	mode := "cluster"
	if s.cfg.RedisMode {
		mode = "redis"
	}
	return okResponse(identity{
		User:        r.runner.User().Name,
		Mode:        mode,
		Anonymous:   !hasCredentials(r.Request),
		Permissions: r.permissions(r.query.Get("semaphore")),
		SomeGroups:  r.runner.User().HasGroupRules(),
		GrafanaURL:  s.cfg.GrafanaURL,
		MaxLeaseMS:  s.cfg.MaxLease.Milliseconds(),
		ClientPort:  s.attached.Load().clientPort,
	})
}

// permissions returns the commands and privileged options that the user may use on a semaphore. It never returns nil,
// which JSON would show as null.
func (r *request) permissions(key string) []string {
	return append([]string{}, r.runner.Permissions(key)...)
}
