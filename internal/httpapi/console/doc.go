// Package console serves the web console, a Preact application that polls the JSON API.
//
// The files are public. All data comes from the API, which authenticates the user and checks permissions.
//
// The source is in src/. `make console` bundles it into assets/, which is committed so that the server builds without
// Node.js. `make lint-console` checks that the bundle is current, and `make test-console` also runs the browser tests in
// tests/e2e/console.
//
// To add a view, put it in src/views, route to it in src/main.jsx, and add its text to each file in src/locales.
package console
