// Package httpapi tests the HTTP API of a real server against its OpenAPI description, in both modes.
package httpapi
