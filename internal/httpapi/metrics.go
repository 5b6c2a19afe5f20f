package httpapi

import (
	"log/slog"
	"net/http"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/internal/acl"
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

// serveMetrics needs no login, but shows a semaphore's series only to a user who may run SEM.INFO on it.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	session, err := s.login(r)
	if err != nil && hasCredentials(r) {
		// Reject wrong credentials. Treating the scraper as anonymous would hide the series of all semaphores, and the
		// alerts on them would stop working.
		errorResponse(err).ServeHTTP(w, r)
		return
	}

	// Scrapers without a login have their own limiter, so that they cannot delay those that have one.
	var user *acl.User
	scrapes := s.anonymousScrapes
	if err == nil {
		user = session.User()
		scrapes = s.scrapes
	}

	if err := scrapes.acquire(r.Context()); err != nil {
		errorResponse(err).ServeHTTP(w, r)
		return
	}
	// Free the limiter's slot as soon as the metrics are gathered, even after a panic, and before the response is
	// written.
	families, gatherErr := func() ([]*dto.MetricFamily, error) {
		defer scrapes.release()
		return s.cfg.Metrics.Gather()
	}()

	gathered := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) {
		return visibleTo(user, families), gatherErr
	})
	promhttp.HandlerFor(gathered, promhttp.HandlerOpts{
		ErrorLog:      slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelWarn),
		ErrorHandling: promhttp.ContinueOnError,
		// With 1,000 semaphores, gzip would add more than half to the CPU time of a scrape.
		DisableCompression: true,
	}).ServeHTTP(w, r)
}

// visibleTo returns the series that user may read. A nil user may read no semaphore.
func visibleTo(user *acl.User, families []*dto.MetricFamily) []*dto.MetricFamily {
	mayInspect := user != nil && user.CanRun("sem.info")
	mayRead := func(series *dto.Metric) bool {
		for _, label := range series.Label {
			if label.GetName() == "semaphore" {
				return mayInspect && user.CanAccessKey([]byte(label.GetValue()), acl.Read)
			}
		}
		return true
	}

	var visible []*dto.MetricFamily
	for _, family := range families {
		filtered := &dto.MetricFamily{Name: family.Name, Help: family.Help, Type: family.Type, Unit: family.Unit}
		for _, series := range family.Metric {
			if mayRead(series) {
				filtered.Metric = append(filtered.Metric, series)
			}
		}
		if !mayInspect && family.GetName() == "semserver_semaphore_scrape_success" {
			// The scraper may see no semaphore. Report that as a failed scrape, so that an alert tells the operator.
			filtered.Metric = []*dto.Metric{{Gauge: &dto.Gauge{Value: new(0.0)}}}
		}
		if len(filtered.Metric) > 0 {
			visible = append(visible, filtered)
		}
	}
	return visible
}
