// Package deploy tests the Helm chart, the compose file and the runbooks without Kubernetes, Docker or systemd. Run it
// with `make test-deploy`.
//
// Each server runs with its rendered arguments, environment and mounts, on a read-only root and with its own IP
// address. The tests use private Linux namespaces, so they do not change the machine's network.
//
// A drill reads the commands of a runbook from docs/operation/runbooks.md, and runs them in a shell while clients work
// through one address. In that shell, docker, kubectl, helm, systemctl and journalctl are stand-ins that call back
// into the test. They know only the commands that the pages use.
//
//	helm_test.go             renders and validates the chart
//	runbooks_test.go         the drills
//	kubernetes_page_test.go  follows docs/operation/kubernetes.md in the same way
//	compose_test.go          follows the part of docs/operation/install.md about Compose, with its stand-in for docker
//	load_test.go             the clients of the drills, and the address in front of the nodes
//	shell_test.go            reads the runbooks, and connects the stand-ins
//	kubernetes_test.go       imitates the StatefulSet controller and the kubelet
//	kubectl_test.go          the stand-ins for kubectl and helm, and for building an image with docker
//	systemd_test.go          imitates machines with our package, and their stand-ins
//	daemon_test.go           restarts and probes a server, for both
//
// The scripts test what a release contains. `make test-release` and `make test-image` run them.
//
//	release.sh  builds a release, and uses its archive and libraries; central.py stands in for Maven Central
//	deb.sh      installs, upgrades and removes the deb
//	image.sh    builds and runs the container image
package deploy
