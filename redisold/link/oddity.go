package link

import (
	"context"
	"fmt"
	"strings"

	"github.com/redis/go-redis/v9"

	"github.com/semserver/semserver/semaphore"
)

// oddity is a key that is not of the type that a call expects.
type oddity struct {
	order *order
	types []*redis.StatusCmd
}

// explain answers the calls that met a key of another type, by its name.
func (e *end) explain(ctx context.Context) {
	if len(e.odd) == 0 {
		return
	}
	pipe := e.wire.Pipeline()
	var found []oddity
	for _, o := range e.odd {
		one := oddity{order: o}
		for _, k := range o.Keys {
			one.types = append(one.types, pipe.Type(ctx, k))
		}
		found = append(found, one)
	}
	if _, err := pipe.Exec(ctx); err != nil && e.broken == nil {
		e.broken = err // what it is that is in the way stays unnamed
	}
	for _, one := range found {
		e.node.link.answer(one.order, nil, one.refusal())
	}
}

// refusal names the keys that are of another type; one that was mended meanwhile is not found any more.
func (o oddity) refusal() *semaphore.Error {
	var wrong []string
	for i, t := range o.types {
		is, want := t.Val(), o.order.wants(i)
		if is != "" && is != "none" && want != "" && is != want {
			wrong = append(wrong, fmt.Sprintf("%s is a %s, not a %s", o.order.Keys[i], is, want))
		}
	}
	if len(wrong) == 0 {
		return errOdd
	}
	return semaphore.Errorf(semaphore.CodeWrongType, "a key of this semaphore holds something else; nothing was done: %s", strings.Join(wrong, ", "))
}

var errOdd = semaphore.Errorf(semaphore.CodeWrongType, "a key of this semaphore holds something else; nothing was done")

// wants is the type that a key is to have, "" where any will do.
func (o *order) wants(i int) string {
	if i < len(o.Types) {
		return o.Types[i]
	}
	return ""
}
