// Package proxy is a TCP proxy that injects network faults between test clients and their servers. With several
// servers, it is a round-robin load balancer. For faults between the nodes of a cluster, see internal/testing/netfault.
package proxy
