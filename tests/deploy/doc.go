// Package deploy tests the Helm chart and the compose file without Kubernetes or Docker. Run it with
// `make test-deploy`.
//
// Each server runs with its rendered arguments, environment and mounts, on a read-only root and with its own IP
// address. The tests use private Linux namespaces, so they do not change the machine's network.
package deploy
