package semservertest

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/semserver/semserver/server"
)

func wantReply(t *testing.T, addr, command, prefix string) {
	t.Helper()
	c, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = fmt.Fprintf(c, "%s\r\n", command)
	if got, err := bufio.NewReader(c).ReadString('\n'); !strings.HasPrefix(got, prefix) {
		t.Errorf("%s: got %q, %v, want %s", command, got, err, prefix)
	}
}

func TestServersAreIndependent(t *testing.T) {
	wantReply(t, Start(t), "SEM.CREATE a 1", "+OK")
	wantReply(t, Start(t), "SEM.INFO a", "-NOSEM")
}

func TestOptionsSetTheLimitsOfTheBackend(t *testing.T) {
	addr := Start(t, func(c *server.Config) { c.Limits.MaxSemaphores = 1 })
	wantReply(t, addr, "SEM.CREATE a 1", "+OK")
	wantReply(t, addr, "SEM.CREATE b 1", "-ERR")
}
