package server

import (
	"testing"
	"time"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

func capacityRule(pattern string, capacity int64) command.TemplateRule {
	return command.TemplateRule{Pattern: pattern, Template: semaphore.NewTemplate(semaphore.SomeInt(capacity), semaphore.Settings{}, nil)}
}

func TestCapacityNeedsNoPermissionIfTheTemplateOverridesIt(t *testing.T) {
	_, users := withUsers(t, "user app on >sesame ~* +sem.acquire +sem.reconcile")
	r := start(t, users, func(c *Config) {
		c.Templates = []command.TemplateRule{capacityRule("fixed", 1), {Pattern: "open", Template: &semaphore.Template{}}}
	})
	app := r.login(t, "app")
	app.send("SEM.ACQUIRE fixed HOLDER a CAPACITY 100").want(grantOf("a", 1))
	app.send("SEM.ACQUIRE open CAPACITY 100").want(noCommand("sem.create"))
	app.send("SEM.ACQUIRE other CAPACITY 100").want(noCommand("sem.create"))
	app.send("SEM.RECONCILE fixed CAPACITY 100").want(noCommand("sem.create"))
}

// withGroupTemplate gives all semaphores a template of which fakeBackend creates only one in each call.
func withGroupTemplate(c *Config) {
	template := semaphore.NewTemplate(semaphore.SomeInt(1), semaphore.Settings{}, []semaphore.SetGroup{{Group: "g"}})
	c.Templates = []command.TemplateRule{{Pattern: "*", Template: template}}
}

const busyWithGroups = "-BUSY too many groups\r\n"

func TestFirstUsesThatGetBusyAreResentInOrder(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		c.raw(request("SEM.ACQUIRE k1 HOLDER a") + request("SEM.ACQUIRE k2 HOLDER b") + request("SEM.ACQUIRE k3 HOLDER c") +
			request("SEM.RELEASE k3 c") + request("SEM.ACQUIRE k3 HOLDER d"))
		c.want(grantOf("a", 1) + grantOf("b", 2) + grantOf("c", 3) + ":1\r\n" + grantOf("d", 4))
	}, withGroupTemplate)
}

func TestFirstUseIsNotResentAfterALaterCreate(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		c.raw(request("SEM.ACQUIRE k1 HOLDER a") + request("SEM.ACQUIRE k2 HOLDER b") + request("SEM.CREATE k2 5"))
		c.want(grantOf("a", 1) + busyWithGroups + "+OK\r\n")
	}, withGroupTemplate)
}

func TestFirstUseInATransactionIsNotResent(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		c := r.pipe(t)
		c.send("MULTI").want("+OK\r\n")
		c.send("SEM.ACQUIRE k1 HOLDER a").want("+QUEUED\r\n")
		c.send("SEM.ACQUIRE k2 HOLDER b").want("+QUEUED\r\n")
		c.send("EXEC").want("*2\r\n" + grantOf("a", 1) + busyWithGroups)
	}, withGroupTemplate)
}

func TestResendingFirstUsesEnds(t *testing.T) {
	inBubble(t, func(t *testing.T, r *testServer) {
		r.fake.before = func() { time.Sleep(time.Second) }
		c := r.pipe(t)
		c.raw(request("SEM.ACQUIRE k1 HOLDER a") + request("SEM.ACQUIRE k2 HOLDER b") + request("SEM.ACQUIRE k3 HOLDER c"))
		c.want(grantOf("a", 1) + grantOf("b", 2) + busyWithGroups)
	}, withGroupTemplate)
}
