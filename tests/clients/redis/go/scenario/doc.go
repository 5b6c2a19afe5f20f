// Package scenario runs the scenario for a Go client, which implements [Library]. A step fails by panicking;
// [Library.Run] reports the failure and continues. To add a step, edit steps in scenario.go.
package scenario
