// Package monitoring tests the event log, the alerts and the dashboard against real servers in both modes. It needs
// Prometheus and promtool, which "make monitoring" installs.
package monitoring
