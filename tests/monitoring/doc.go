// Package monitoring tests the event log, the alerts and the dashboard against real servers in both modes. It needs
// Prometheus and promtool, which "make monitoring" installs.
//
// To add an alert or a panel, edit the files in deploy/. The tests find its query there.
package monitoring
