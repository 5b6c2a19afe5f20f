package membackend

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/semserver/semserver/internal/testing/semtest"
	"github.com/semserver/semserver/semaphore"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestContract(t *testing.T) {
	semtest.Run(t, func(t *testing.T) semaphore.Backend { return New(t, semtest.Limits()) })
}
