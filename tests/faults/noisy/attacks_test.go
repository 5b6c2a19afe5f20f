//go:build noisy

package noisy

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// many is the largest capacity in Redis mode, and the default of --max-waiters.
const many = 100_000

// crowd is a number of connections that --max-clients allows by default.
const crowd = 12_000

var attacks = []attack{
	// Work.
	{
		name:    "deep_pipelines",
		clients: 50,
		round: func(a *attacker) {
			holder := a.newID()
			a.pipeline(2000, func(i int) command {
				if i%2 == 0 {
					return command{"SEM.ACQUIRE", "k", "CAPACITY", 100, "HOLDER", holder}
				}
				return command{"SEM.RELEASE", "k", holder}
			})
		},
		want: succeeded,
	},
	{
		name:        "fragmented_slots",
		clusterOnly: true, // Redis mode accepts at most 1,000 permits in one request
		setup: func(a *attacker) {
			takeAll(a, "k", many)
			a.pipeline(many/2, func(i int) command { return command{"SEM.RELEASE", "k", 2 * i} })
		},
		clients: 8,
		round: func(a *attacker) {
			a.pipeline(250, func(i int) command {
				if i%2 == 0 {
					return command{"SEM.ACQUIRE", "k", "HOLDER", a.name + "-large", "PERMITS", many / 2}
				}
				return command{"SEM.RELEASE", "k", a.name + "-large"}
			})
		},
		want: succeeded,
	},
	{
		name:        "grants_with_the_most_ranges",
		clusterOnly: true,
		setup: func(a *attacker) {
			takeAll(a, "k", 4000)
			a.pipeline(2000, func(i int) command { return command{"SEM.RELEASE", "k", 2 * i} })
		},
		clients: 50,
		round: func(a *attacker) {
			holder := a.newID()
			a.pipeline(256, func(i int) command {
				if i%2 == 0 {
					return command{"SEM.ACQUIRE", "k", "HOLDER", holder, "PERMITS", 1000, "DETAILS"}
				}
				return command{"SEM.RELEASE", "k", holder}
			})
		},
		want: succeeded,
	},
	{
		name:        "long_queue_whose_limits_change",
		clusterOnly: true,
		round: func(a *attacker) {
			key := a.newID()
			queueMany(a, key)
			a.pipeline(many, func(i int) command { return command{"SEM.RESIZE", key, 1, "GROUPLIMIT", 1 + i%2} })
			a.hangUp()
		},
		want: succeeded,
	},
	{
		name: "long_queue_with_priorities_that_is_inspected",
		round: func(a *attacker) {
			key := a.newID()
			a.do("SEM.CREATE", key, 0)
			a.pipeline(many, func(i int) command { return command{"SEM.ACQUIRE", key, "WAIT", 60_000, "ASYNC", i, "PRIORITY", 1} })
			a.pipeline(many, func(int) command { return command{"SEM.INFO", key} })
			a.hangUp()
		},
		want: succeeded,
	},
	{
		name:        "costly_patterns",
		clusterOnly: true,
		setup: func(a *attacker) {
			a.pipeline(1000, func(i int) command { return command{"SEM.CREATE", long(i), 1} })
		},
		clients: 8,
		round:   func(a *attacker) { a.do("SEM.SCAN", 0, "MATCH", strings.Repeat("*0", 500)+"x", "COUNT", 1000) },
		want:    succeeded,
	},
	{
		name: "leases_that_expire_together",
		round: func(a *attacker) {
			key := a.newID()
			a.do("SEM.CREATE", key, many)
			end := time.Now().Add(3 * time.Second)
			for range many / 1000 {
				lease := max(time.Until(end).Milliseconds(), 1)
				a.pipeline(1000, func(int) command { return command{"SEM.ACQUIRE", key, "LEASE", lease} })
			}
			a.sleep(time.Until(end))
			a.do("SEM.ACQUIRE", key)
		},
		want: succeeded,
	},
	{
		name: "long_queue_that_disconnects",
		round: func(a *attacker) {
			queueMany(a, a.newID())
			a.hangUp()
		},
		want: succeeded,
	},
	{
		name: "long_queue_that_is_deleted",
		round: func(a *attacker) {
			key := a.newID()
			queueMany(a, key)
			a.do("SEM.DELETE", key, "FORCE")
			a.hangUp()
		},
		want: succeeded,
	},
	{
		name: "long_queue_that_is_granted_at_once",
		round: func(a *attacker) {
			key := a.newID()
			queueMany(a, key)
			a.do("SEM.RESIZE", key, many)
			a.hangUp()
		},
		want: succeeded,
	},
	{
		name:    "large_listings",
		setup:   fillListing,
		clients: 8,
		round:   func(a *attacker) { a.pipeline(256, listHolders) },
		want:    succeeded,
	},

	// Memory.
	{
		name:    "holders_with_long_texts",
		clients: 4,
		round: func(a *attacker) {
			key := a.newID()
			a.pipeline(1000, func(i int) command {
				return command{"SEM.ACQUIRE", key, "CAPACITY", 1000, "HOLDER", long(i), "OWNER", long(i), "LABEL", long(i), "PERSIST"}
			})
		},
		want: succeeded,
	},
	{
		name:        "waiters_with_long_texts",
		flags:       []string{"--max-memory", "32MiB"},
		clusterOnly: true,
		clients:     8,
		round: func(a *attacker) {
			key := a.newID()
			a.pipeline(1000, func(i int) command {
				return command{"SEM.ACQUIRE", key, "CAPACITY", 1, "HOLDER", long(i), "LABEL", long(i), "WAIT", 600_000, "ASYNC", a.newID()}
			})
		},
		want: "OOM",
	},
	{
		name:        "waiters_with_long_keys_and_tags",
		clusterOnly: true,
		clients:     8,
		round: func(a *attacker) {
			// One semaphore would reach --max-waiters first.
			key := long(rand.N(100))
			a.pipeline(1000, func(i int) command {
				return command{"SEM.ACQUIRE", key, "CAPACITY", 1, "WAIT", 600_000, "ASYNC", long(i)}
			})
		},
		want: succeeded,
	},
	{
		name:      "one_waiter_in_each_pipeline",
		redisOnly: true,
		clients:   8,
		round: func(a *attacker) {
			a.pipeline(60, func(i int) command {
				if i == 0 {
					return command{"SEM.ACQUIRE", "k", "CAPACITY", 1, "WAIT", 600_000, "ASYNC", a.newID()}
				}
				return command{"SEM.CHECK", "k", long(i), 1}
			})
		},
		want: succeeded,
	},
	{
		name:      "one_waiter_after_each_large_call",
		redisOnly: true,
		clients:   8,
		round: func(a *attacker) {
			key := a.newID()
			a.do("SEM.CREATE", key, 0)
			a.do("SEM.ACQUIRE", key, "WAIT", 600_000, "ASYNC", key)
			a.pipeline(60, func(i int) command { return command{"SEM.CHECK", key, long(i), 1} })
		},
		want: succeeded,
	},
	{
		name:        "holders_that_grow",
		flags:       []string{"--max-memory", "2MiB"},
		clusterOnly: true,
		setup:       func(a *attacker) { takeAll(a, "k", 5000) },
		clients:     8,
		round: func(a *attacker) {
			a.pipeline(5000, func(i int) command { return command{"SEM.ACQUIRE", "k", "HOLDER", i, "FRESH", "OWNER", long(i)} })
		},
		want: "OOM",
	},
	{
		name:        "group_settings",
		flags:       []string{"--max-memory", "2MiB"},
		clusterOnly: true,
		setup:       func(a *attacker) { a.do("SEM.CREATE", "k", 1) },
		clients:     8,
		round: func(a *attacker) {
			a.pipeline(1000, func(int) command { return command{"SEM.GROUP", "k", a.newID(), "LIMIT", 1} })
		},
		want: "OOM",
	},
	{
		name:    "unread_listings",
		setup:   fillListing,
		clients: 200,
		round:   func(a *attacker) { a.sendWithoutReading(a.node.Addr, encode(256, listHolders)) },
		want:    unread,
	},
	{
		name:    "unread_listings_in_transactions",
		setup:   fillListing,
		clients: 200,
		round: func(a *attacker) {
			transaction := "MULTI\n" + strings.Repeat("SEM.HOLDERS k COUNT 1000\n", 4) + "EXEC\n"
			a.sendWithoutReading(a.node.Addr, []byte(strings.Repeat(transaction, 50)))
		},
		want: unread,
	},
	{
		name:    "unfinished_commands",
		clients: 600,
		round:   sendAndStall("*2\r\n$4\r\nECHO\r\n$1000000\r\n" + strings.Repeat("x", 999_999)),
		want:    unread,
	},
	{
		name:    "unfinished_transactions",
		clients: 600,
		round:   sendAndStall("MULTI\n" + strings.Repeat("ECHO "+long(0)+long(0)+long(0)+"\n", 250)),
		want:    unread,
	},
	{
		name:    "unfetched_results",
		clients: 4,
		round: func(a *attacker) {
			a.do("SEM.CREATE", a.name, 0)

			// Each request supersedes the previous one, so the queue never has more than one waiter.
			a.pipeline(1000, func(i int) command {
				return command{"SEM.ACQUIRE", a.name, "HOLDER", "h", "WAIT", 1000, "ASYNC", long(i), "LABEL", long(i)}
			})
		},
		want: succeeded,
	},
	{
		name:    "unread_listings_over_HTTP",
		setup:   fillListing,
		clients: 200,
		round: func(a *attacker) {
			request := "GET /v1/semaphores/k/holders?count=1000 HTTP/1.1\r\nHost: localhost\r\n\r\n"
			a.sendWithoutReading(a.node.HTTP, []byte(strings.Repeat(request, 10)))
		},
		want: unread,
	},

	// Connections.
	{
		name:    "idle_connections",
		clients: crowd,
		round:   sendAndStall("PING\n"),
		want:    unread,
	},
	{
		name:    "unread_acquires_of_many_connections",
		setup:   func(a *attacker) { a.do("SEM.CREATE", "k", 1) },
		clients: crowd,
		round:   sendAndStall(strings.Repeat("SEM.ACQUIRE k\n", 256)),
		want:    unread,
	},
	{
		name:    "more_connections_than_allowed",
		flags:   []string{"--max-clients", "500"},
		clients: 1000,
		round:   func(a *attacker) { a.do("SEM.PING") },
		want:    "MAXCLIENTS",
	},
	{
		name:    "more_HTTP_connections_than_allowed",
		clients: crowd,
		round:   func(a *attacker) { a.sendWithoutReading(a.node.HTTP, nil) },
		want:    unread,
	},
	{
		name:    "TLS_handshakes_on_the_Redis_port",
		tls:     true,
		clients: 500,
		round:   func(a *attacker) { a.replayClientHello(a.ports.redis) },
		want:    succeeded,
	},
	{
		name:    "TLS_handshakes_on_the_HTTPS_port",
		tls:     true,
		clients: 500,
		round:   func(a *attacker) { a.replayClientHello(a.ports.https) },
		want:    succeeded,
	},

	// HTTP and the log.
	{
		name:    "long_polls",
		setup:   func(a *attacker) { a.do("SEM.CREATE", "k", 0) },
		clients: 1100,
		round:   func(a *attacker) { a.http("POST", "/v1/semaphores/k/acquire", `{"wait_ms": 60000}`) },
		want:    "503",
	},
	{
		name:    "unfinished_headers_with_many_lines",
		clients: 4000,
		round:   func(a *attacker) { a.sendWithoutReading(a.node.HTTP, unfinishedHeader) },
		want:    unread,
	},
	{
		name:    "unfinished_bodies",
		clients: 4000,
		round:   func(a *attacker) { a.sendWithoutReading(a.node.HTTP, unfinishedBody) },
		want:    unread,
	},
	{
		name:    "cached_listings_with_new_URIs",
		setup:   fillListing,
		clients: 50,
		round: func(a *attacker) {
			zeros := strings.Repeat("0", rand.N(10_000))
			a.http("GET", "/v1/semaphores/k/holders?cached=true&count="+zeros+"200", "")
		},
		want: "200",
	},
	{
		name: "unread_scrapes_of_long_names",
		setup: func(a *attacker) {
			a.pipeline(1000, func(i int) command { return command{"SEM.CREATE", long(i), 1} })
		},
		clients: 200,
		round: func(a *attacker) {
			a.sendWithoutReading(a.node.HTTP, []byte("GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"))
		},
		want: unread,
	},
	{
		name:    "flood_of_events",
		setup:   func(a *attacker) { a.do("SEM.CREATE", long(0), 1) },
		clients: 4,
		round: func(a *attacker) {
			a.pipeline(1000, func(int) command { return command{"SEM.RESIZE", long(0), 1} })
		},
		want: succeeded,
	},

	// Strangers on the peer port.
	{
		name:        "TLS_handshakes_with_a_node",
		clusterOnly: true,
		peerPort:    true,
		clients:     50,
		round:       func(a *attacker) { a.replayClientHello(a.node.Peer) },
		want:        succeeded,
	},

	// Commands that the server executes itself.
	{
		name:    "command_documentation",
		clients: 8,
		round: func(a *attacker) {
			a.do(slices.Concat(command{"COMMAND", "DOCS"}, slices.Repeat(command{"client"}, 126))...)
		},
		want: succeeded,
	},
	{
		name:    "client_lists",
		clients: 500,
		round:   func(a *attacker) { a.do("CLIENT", "LIST") },
		want:    succeeded,
	},
	{
		name:    "password_guesses",
		clients: 500,
		round:   func(a *attacker) { a.pipeline(10, func(i int) command { return command{"AUTH", "operator", i} }) },
		want:    "WRONGPASS",
	},

	// The user's Redis.
	{
		name: "large_capacities",
		round: func(a *attacker) {
			a.pipeline(250, func(int) command { return command{"SEM.ACQUIRE", a.newID(), "CAPACITY", many} })
		},
		want: succeeded,
	},
	{
		name:      "large_grants_on_many_semaphores",
		redisOnly: true,
		clients:   8,
		round: func(a *attacker) {
			key := func(i int) string { return fmt.Sprint(a.name, "/", i) }
			a.pipeline(256, func(i int) command {
				return command{"SEM.ACQUIRE", key(i), "CAPACITY", 1000, "HOLDER", "h", "PERMITS", 1000}
			})
			a.pipeline(256, func(i int) command { return command{"SEM.RELEASE", key(i), "h"} })
		},
		want: succeeded,
	},
	{
		name:      "resizes",
		redisOnly: true,
		clients:   8,
		round: func(a *attacker) {
			a.do("SEM.CREATE", a.name, 0, "IFABSENT")
			a.pipeline(256, func(i int) command { return command{"SEM.RESIZE", a.name, i % 2 * many} })
		},
		want: succeeded,
	},
	{
		name:      "raw_releases",
		redisOnly: true,
		setup:     func(a *attacker) { takeAll(a, "k", many) },
		round: func(a *attacker) {
			const release = "if redis.call('ZREM', KEYS[2], ARGV[1]) == 1 then redis.call('RPUSH', KEYS[1], 'permit') end"
			_, _ = a.redis.Do("EVAL", release, 2, "sem:k:permits", "sem:k:holders", 0)
			a.do("SEM.ACQUIRE", "k", "HOLDER", "other", "LEASE", 600_000)
			a.do("SEM.RELEASE", "k", "other")
			a.do("SEM.ACQUIRE", "k", "HOLDER", 0, "LEASE", 600_000)
		},
		want: succeeded,
	},
	{
		name: "scrapes",
		setup: func(a *attacker) {
			for i := range 20 {
				takeAll(a, fmt.Sprint("k", i), 2000)
			}
		},
		clients: 8,
		round:   func(a *attacker) { a.http("GET", "/metrics", "") },
		want:    "200",
	},
}

// These requests are built once, so that thousands of attackers share them.
var (
	unfinishedHeader = func() []byte {
		request := []byte("GET /livez HTTP/1.1\r\n")
		for i := range 2500 {
			request = fmt.Appendf(request, "%x:\r\n", i)
		}
		return request
	}()
	unfinishedBody = []byte("POST /v1/semaphores/k/acquire HTTP/1.1\r\nHost: localhost\r\nContent-Length: 32000\r\n" +
		"Padding: " + strings.Repeat("x", 16_000) + "\r\n\r\n" + strings.Repeat(" ", 31_999))
)

// sendAndStall returns a round that sends text to the Redis port and then does nothing.
func sendAndStall(text string) func(*attacker) {
	requests := []byte(text)
	return func(a *attacker) { a.sendWithoutReading(a.node.Addr, requests) }
}

// long returns a text of the greatest length that the server accepts.
func long(i int) string { return fmt.Sprintf("%01024d", i) }

// takeAll creates a semaphore and takes its permits one by one. The holders are named 0, 1 and so on.
func takeAll(a *attacker, key string, capacity int) {
	a.do("SEM.CREATE", key, capacity)
	a.pipeline(capacity, func(i int) command { return command{"SEM.ACQUIRE", key, "HOLDER", i, "LEASE", 600_000} })
}

// queueMany creates a semaphore with one permit, and fills its queue from one connection.
func queueMany(a *attacker, key string) {
	a.do("SEM.CREATE", key, 1)
	a.pipeline(many, func(i int) command { return command{"SEM.ACQUIRE", key, "HOLDER", i, "WAIT", 60_000, "ASYNC", i} })
}

// fillListing makes the reply to listHolders as large as possible.
func fillListing(a *attacker) {
	a.pipeline(1000, func(i int) command {
		return command{"SEM.ACQUIRE", "k", "CAPACITY", 1000, "HOLDER", long(i), "LABEL", long(i), "LEASE", 600_000}
	})
}

func listHolders(int) command { return command{"SEM.HOLDERS", "k", "COUNT", 1000} }
