// Package testutil provides test helpers: polling, certificates, a log buffer and a scripted Redis server. For a
// real server, use package semservertest.
//
// Tests should not sleep, because a fixed delay fails on a slow machine. In order of preference, use a
// testing/synctest bubble, receive from a channel, or poll with [Await].
package testutil
