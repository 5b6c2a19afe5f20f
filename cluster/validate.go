package cluster

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/semserver/semserver/cluster/internal/storage"
	"github.com/semserver/semserver/semaphore"
)

// maxBootstrapExpect catches typos. Larger clusters are slower and no safer in practice.
const maxBootstrapExpect = 15

// Validate returns an error for the first invalid setting, named by its flag. It reads certificate files, but
// not the data directory. Open calls it too.
func (c Config) Validate() error {
	switch {
	case c.DataDir == "":
		return errors.New("--data-dir must not be empty")
	case len(c.Label) > semaphore.MaxName:
		return fmt.Errorf("--node-id must be at most %d bytes", semaphore.MaxName)
	case c.ElectionTimeout < MinElectionTimeout || c.ElectionTimeout > time.Minute:
		return fmt.Errorf("--election-timeout must be between %v and 1m", MinElectionTimeout)
	case c.Hold <= 0 || c.Hold > time.Hour:
		return errors.New("--hold must be positive and at most 1h")
	case c.WaiterGrace <= 0 || c.WaiterGrace > time.Hour:
		return errors.New("--waiter-grace must be positive and at most 1h")
	case c.SnapshotBytes <= 0:
		return errors.New("--snapshot-bytes must be positive")
	}

	if err := c.Limits.Validate(); err != nil {
		return err
	}
	if err := c.validateStart(); err != nil {
		return err
	}
	return c.validatePeers()
}

// validateStart checks the settings that decide how the node becomes a member.
func (c Config) validateStart() error {
	switch {
	case c.BootstrapExpect < 0 || c.BootstrapExpect > maxBootstrapExpect:
		return fmt.Errorf("--bootstrap-expect must be between 0 and %d", maxBootstrapExpect)
	case !c.hasPeers() && (len(c.Join) > 0 || c.BootstrapExpect > 0):
		return errors.New("--join and --bootstrap-expect require --peer-listen")
	case c.RecoverSingle != "" && !storage.IsRecoveryPoint(c.RecoverSingle):
		return fmt.Errorf(`--recover-single must be NODE@TERM:INDEX, as in the survivor's log line "no quorum", not %q`, c.RecoverSingle)
	case c.BootstrapExpect > 1 && len(c.Join) == 0:
		return fmt.Errorf("--bootstrap-expect %d requires --join with the addresses of the other nodes", c.BootstrapExpect)
	}
	return nil
}

// validatePeers checks the addresses of this node and its peers, and their authentication.
func (c Config) validatePeers() error {
	if c.PeerAdvertise != "" {
		if err := checkAddress("--peer-advertise", c.PeerAdvertise); err != nil {
			return err
		}
	}
	for _, address := range c.Join {
		if err := checkAddress("--join", address); err != nil {
			return err
		}
	}

	if !c.hasPeers() {
		return nil
	}
	return c.PeerSecurity.Check(c.PeerListen, c.PeerAdvertise)
}

// checkAddress returns an error unless address is a host:port that can be dialed. The error starts with name.
func checkAddress(name, address string) error {
	if !dialable(address) {
		return fmt.Errorf("%s: invalid address %q; use a specific host and port, such as node1:7361", name, address)
	}
	return nil
}

func dialable(address string) bool {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || net.ParseIP(host).IsUnspecified() {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number != 0
}
