package redisold

import (
	"fmt"
	"testing"

	"github.com/semserver/semserver/redisold/link"
	"github.com/semserver/semserver/semaphore"
	"github.com/semserver/semserver/tests/redisd"
)

func TestAMessageRaisesTokensButNotBeyondWhatTheyComeTo(t *testing.T) {
	e := openEngine(t, redisd.Run(t), idle)
	create(t, e, "k", 3)
	for n, said := range []int64{semaphore.MaxMinToken, 1<<53 - 1, 1 << 62} {
		e.hear(link.Message{Payload: fmt.Sprintf("changed * @1 %d k", said)})
		g, ok := one(e, semaphore.Acquire{Key: "k", Holder: name(n), Permits: 1}).Value.(*semaphore.Grant)
		if want := int64(semaphore.MaxMinToken + 1 + n); !ok || g.Token != want {
			t.Errorf("token after %d was told of: got %+v, want %d", said, g, want)
		}
	}
}
