package httpapi

import (
	"log/slog"
	"net/http"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	dto "github.com/prometheus/client_model/go"

	"github.com/semserver/semserver/internal/acl"
	"github.com/semserver/semserver/server"
)

// serveMetrics needs no login, but shows a semaphore's series only to a user who may run SEM.INFO on it.
func (s *Server) serveMetrics(w http.ResponseWriter, r *http.Request) {
	session, err := s.login(r)
	if err != nil && r.Header.Get("Authorization") != "" { // a wrong password must not silently disable alerts
		errorResponse(err).ServeHTTP(w, r)
		return
	}
	scrapes := s.scrapes
	if session == nil {
		scrapes = s.anonymousScrapes
	}
	var families []*dto.MetricFamily
	if busy := scrapes.do(r.Context(), func() { families, err = s.cfg.Metrics.Gather() }); busy != nil {
		errorResponse(busy).ServeHTTP(w, r)
		return
	}
	gathered := prometheus.GathererFunc(func() ([]*dto.MetricFamily, error) { return visibleTo(session, families), err })
	promhttp.HandlerFor(gathered, promhttp.HandlerOpts{
		ErrorLog:      slog.NewLogLogger(s.cfg.Logger.Handler(), slog.LevelWarn),
		ErrorHandling: promhttp.ContinueOnError,
		// With 1,000 semaphores, gzip would add more than half to the CPU time of a scrape.
		DisableCompression: true,
	}).ServeHTTP(w, r)
}

// visibleTo returns the series that session may read. A nil session may read no semaphore.
func visibleTo(session *server.Session, families []*dto.MetricFamily) (visible []*dto.MetricFamily) {
	mayInspect := session != nil && session.User().CanRun("sem.info")
	hidden := func(l *dto.LabelPair) bool {
		return l.GetName() == "semaphore" && (!mayInspect || !session.User().CanAccessKey([]byte(l.GetValue()), acl.Read))
	}
	for _, f := range families {
		series := slices.DeleteFunc(slices.Clone(f.Metric), func(m *dto.Metric) bool { return slices.ContainsFunc(m.Label, hidden) })
		if !mayInspect && f.GetName() == "semserver_semaphore_scrape_success" {
			// Let an alert tell the operator that the scraper lacks credentials.
			series = []*dto.Metric{{Gauge: &dto.Gauge{Value: new(0.0)}}}
		}
		if len(series) > 0 {
			visible = append(visible, &dto.MetricFamily{Name: f.Name, Help: f.Help, Type: f.Type, Unit: f.Unit, Metric: series})
		}
	}
	return visible
}
