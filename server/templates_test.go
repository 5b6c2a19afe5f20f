package server

import (
	"testing"

	"github.com/semserver/semserver/internal/command"
	"github.com/semserver/semserver/semaphore"
)

func capacityRule(pattern string, capacity int64) command.TemplateRule {
	return command.TemplateRule{Pattern: pattern, Template: &semaphore.Template{Capacity: semaphore.SomeInt(capacity)}}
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
