package main

import (
	"errors"
	"fmt"

	"github.com/semserver/semserver/internal/secretfile"
	"github.com/semserver/semserver/internal/session"
	"github.com/semserver/semserver/server"
)

const maxPasswordBytes = 4096

// loadUsers sets the server's users, unless it has no logins.
func (c *config) loadUsers() (err error) {
	passwords := c.passwordFiles
	if c.usesEnvPassword() {
		if err := checkPassword(c.envPassword); err != nil {
			return fmt.Errorf("%s: %w", passwordVariable, err)
		}
		passwords.Fallback = c.envPassword
	}

	switch {
	case passwords.Default != "" && c.aclFile != "":
		return errors.New(`--password-file and --acl-file cannot be combined; set the password of user "default" in the ACL file`)
	case passwords.Default != "" || passwords.Fallback != "":
		c.server.Users, err = session.OpenPasswords(passwords, readPassword)
		return err
	case passwords.Old != "":
		return errors.New("--old-password-file requires --password-file; in an ACL file, give the user both passwords")
	case passwords.Metrics != "":
		return errors.New("--metrics-password-file requires --password-file; in an ACL file, add a user who may run SEM.INFO")
	case c.aclFile != "":
		c.server.Users, err = server.OpenUsers(c.aclFile)
		return wrap("--acl-file", secretfile.HidePath(err))
	}
	return nil
}

// usesEnvPassword reports whether SEMSERVER_PASSWORD is the server's password. Beside a file, it is meant for clients.
func (c *config) usesEnvPassword() bool {
	return c.envPassword != "" && c.passwordFiles.Default == "" && c.aclFile == ""
}

// readPassword reads a password for clients.
func readPassword(path string) (string, error) {
	password, err := secretfile.Read(path)
	if err != nil {
		return "", err
	}
	if err := checkPassword(password); err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	return password, nil
}

func checkPassword(password string) error {
	if len(password) > maxPasswordBytes {
		return fmt.Errorf("the password is longer than %d bytes", maxPasswordBytes)
	}
	return secretfile.CheckPassword(password)
}

// checkPeerPort rejects a peer port without authentication if clients need it. Any local process could join the
// cluster through that port, and then serve all its data to anyone.
func (c *config) checkPeerPort() error {
	// Without any of these settings, cluster.Config.Validate has accepted the port only on loopback.
	peers := c.cluster.PeerSecurity
	trustsLocalPeers := peers.Secret == nil && peers.CertFile == "" && !peers.Plain
	if c.cluster.PeerListen == "" || !trustsLocalPeers {
		return nil
	}

	var restriction string
	switch {
	case c.usesEnvPassword():
		restriction = "the password in " + passwordVariable
	case c.passwordFiles.Default != "":
		restriction = "the password from " + c.sourceOf("password-file")
	case c.aclFile != "": // even if it lets everyone in now, because a reload can change that
		restriction = "the users from " + c.sourceOf("acl-file")
	case c.tls.CA != "":
		restriction = "the client certificates of " + c.sourceOf("tls-client-ca")
	case c.listen == "" && c.tlsListen == "":
		restriction = "the file mode of " + c.sourceOf("unix")
	default:
		return nil
	}
	return fmt.Errorf("any local process could join the cluster at %s, and bypass %s; "+
		"give all nodes the same --cluster-secret-file, made with: openssl rand -hex 32", c.cluster.PeerListen, restriction)
}
