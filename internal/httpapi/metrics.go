package httpapi

import (
	"bytes"
	"errors"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/internal/metrics"
	"github.com/semserver/semserver/semaphore"
)

// NewRegistry returns a registry with the Go runtime metrics, the process metrics and semserver_build_info.
func NewRegistry(version string) *prometheus.Registry {
	buildInfo := prometheus.NewGauge(prometheus.GaugeOpts{
		Name:        "semserver_build_info",
		Help:        "Always 1; the label is the version of the program.",
		ConstLabels: prometheus.Labels{"version": version},
	})
	buildInfo.Set(1)

	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		buildInfo,
	)
	return registry
}

// serveMetrics shows the server's own metrics to everyone. They are read from memory, and name no semaphore, user or
// client. Only a user who may run SEM.INFO makes the server read the backend.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	// Reject a scraper that has tried to log in, or whose host name is not allowed. Treating it as anonymous would hide
	// the series of all semaphores, and the alerts on them would stop working.
	runner, err := s.login(r)
	failedLogin := err != nil && hasCredentials(r)
	coded, _ := errors.AsType[*semaphore.Error](err) // errors.Is would match every DENIED
	if failedLogin || coded == errForeignHost {
		errorResponse(err).ServeHTTP(w, r)
		return
	}

	user := new(acl.User) // has no name and no permissions
	if err == nil {
		user = runner.User()
	}

	// Everyone else gets the zero snapshot. It reports a failed scrape, so that an alert tells the operator.
	var snapshot metrics.Snapshot
	if user.CanRun("sem.info") {
		snapshot = s.cfg.Exporter.Scrape()
	}

	resp := readInside(s.scrapes, r, user.Name, func() response { return s.metricsResponse(r, user, snapshot) })
	resp.ServeHTTP(w, r)
}

// metricsResponse encodes the server's own metrics, and those of the semaphores that user may read. It does not compress
// them: with 1,000 semaphores, gzip would add more than half to the CPU time of a scrape.
func (s *Server) metricsResponse(r *http.Request, user *acl.User, snapshot metrics.Snapshot) response {
	families, err := s.cfg.Metrics.Gather()
	if err != nil {
		// Gather has still returned the other metrics.
		s.warnings.Warn("cannot gather some metrics", "error", err)
	}
	mayRead := func(key string) bool { return user.CanAccessKey([]byte(key), acl.Read) }
	families = append(families, s.cfg.Exporter.Families(snapshot, mayRead)...)
	if user.CanRun("sem.groups") {
		families = append(families, s.cfg.Exporter.Groups.Families(mayRead, user.CanAccessAllKeys(acl.Read))...)
	}

	format := expfmt.NegotiateAccept(r.Header, expfmt.DefaultAcceptedFormats()...)
	var body bytes.Buffer
	encoder := expfmt.NewEncoder(&body, format)
	for _, family := range families {
		if err := encoder.Encode(family); err != nil {
			return errorResponse(err)
		}
	}
	return response{status: http.StatusOK, body: body.Bytes(), contentType: string(format)}
}
