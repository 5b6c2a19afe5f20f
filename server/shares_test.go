package server

import (
	"testing"
	"testing/synctest"

	"github.com/semserver/semserver/semaphore"
)

const (
	oneUser    = "user default off\nuser app on >sesame ~* +@all\n"
	threeUsers = "user default on nopass ~* +@all\nuser app on >sesame ~* +@all\nuser operator on >sesame ~* +@all\n"
)

func withSmallLimits(c *Config) {
	c.MaxClients = 10
	c.Limits.MaxWaitersAll = 20
}

func TestOneUserCannotTakeAllConnections(t *testing.T) {
	for name, first := range map[string]string{"with a login": "AUTH app sesame", "anonymous": "SELECT 0"} {
		t.Run(name, func(t *testing.T) {
			_, users := withUsers(t, threeUsers)
			inBubble(t, func(t *testing.T, r *testServer) {
				var greedy *client
				for range 9 {
					greedy = r.pipe(t).send(first).want("+OK\r\n")
				}
				r.pipe(t).send(first).want("-MAXCLIENTS this user has reached its share of --max-clients\r\n").readToEOF()
				synctest.Wait()
				r.pipe(t).send("AUTH operator sesame").want("+OK\r\n")

				greedy.send(first).want("+OK\r\n") // is not counted twice
				greedy.Close()
				synctest.Wait()
				r.pipe(t).send(first).want("+OK\r\n")
			}, users, withSmallLimits)
		})
	}
}

func TestOneUserCannotTakeAllWaiters(t *testing.T) {
	const wait = "SEM.ACQUIRE k WAIT 1000 ASYNC tag"
	const full = "QUEUEFULL this user has 2 waiters on this server, its share of --max-waiters-all"
	_, users := withUsers(t, threeUsers)
	inBubble(t, func(t *testing.T, r *testServer) {
		r.fake.Do([]semaphore.Request{semaphore.Create{Key: "k"}})
		app := r.pipe(t).send("AUTH app sesame").want("+OK\r\n")
		app.send(wait).want("+WAITING 1000\r\n")
		app.send(wait).want("+WAITING 1000\r\n")
		app.send(wait).want("-" + full + "\r\n")

		// A request that finds a free permit needs no place in the queue.
		app.send("SEM.ACQUIRE free CAPACITY 1 HOLDER a WAIT 1000").want(grantOf("a", 1))

		r.fake.endLastWait("k", semaphore.Reply{})
		app.do("SEM.POLL 0")
		app.send(wait).want("+WAITING 1000\r\n")
		r.pipe(t).send(wait).want("+WAITING 1000\r\n")
	}, users, withSmallLimits)
}

func TestTheOnlyUserHasNoShare(t *testing.T) {
	_, users := withUsers(t, oneUser)
	inBubble(t, func(t *testing.T, r *testServer) {
		r.fake.Do([]semaphore.Request{semaphore.Create{Key: "k"}})
		for range 10 {
			c := r.pipe(t).send("AUTH app sesame").want("+OK\r\n")
			c.send("SEM.ACQUIRE k WAIT 1000 ASYNC tag").want("+WAITING 1000\r\n")
		}
	}, users, withSmallLimits)
}
