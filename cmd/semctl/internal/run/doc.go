// Package run implements "semctl run": it acquires a permit, runs a job, and releases the permit.
// A job is a command and every process in its process group.
//
// The package guarantees that the job ends before its lease does. If renewals keep failing:
//
//	last renewal        stop signal       SIGKILL     permit ends     lease expires
//	     |------------------|---- grace -----|--- lead ----|--- margin ----|
//
// The margin belongs to package client and covers clock drift. The supervisor (supervisor.go) sends
// both signals, at the times that deadline.go computes. It never blocks on the network or on stderr.
//
// The supervisor cannot act if semctl is stopped or killed, so a second process backs it up. This
// watchdog (watchdog.go) kills the job when semctl dies, or halfway through the lead.
package run
