package main

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/semserver/semserver/internal/testutil/redisd"
	"github.com/semserver/semserver/tests/internal/node"
)

// The test user has only the permissions that an application needs.
const (
	user     = "loader"
	password = "words of a secret"
	rules    = "~cache-* +@connection +@read +@write -@dangerous +info +config|get -sem.delete -sem.resize"
)

// modes lists the deployments under test.
func modes() []string { return []string{"one", "three", "redis"} }

// deployment holds the servers of one scenario.
type deployment struct {
	mode      string
	main      func() *node.Node // the server that is restarted
	startMain func() error      // restarts main with the same data
	guarded   *node.Node        // requires a password
	secure    *node.Node        // requires TLS
	certFiles certFiles
	closers   []func() error // in the order of opening
}

// open starts the servers of one scenario.
func (m *matrix) open(client, mode string) (*deployment, error) {
	data := filepath.Join(m.temp, filepath.Base(client)+"-"+mode)
	if err := os.Mkdir(data, 0o700); err != nil {
		return nil, fmt.Errorf("create directory: %w", err)
	}
	p := &deployment{mode: mode, secure: m.secure, certFiles: m.certFiles}
	err := p.openMain(m.binary, data)
	if err == nil {
		err = p.openGuarded(m.binary, data)
	}
	if err != nil {
		return nil, errors.Join(err, p.close())
	}
	return p, nil
}

func (p *deployment) openMain(binary, data string) error {
	switch p.mode {
	case "one":
		return p.openSingle(binary, filepath.Join(data, "one"))
	case "three":
		return p.openThree(binary, data)
	case "redis":
		r, err := redisd.New(data, redisd.Durable()...)
		if err != nil {
			return err
		}
		if err := r.Start(); err != nil {
			return err
		}
		p.closers = append(p.closers, r.Stop)
		return p.openSingle(binary, "", "--redis", "redis://"+r.Addr)
	}
	return fmt.Errorf("unknown mode %q (valid: %q)", p.mode, modes())
}

// openSingle starts one server that keeps its address across restarts.
func (p *deployment) openSingle(binary, data string, flags ...string) error {
	n, err := node.Start(binary, redisd.FreeAddr(), data, flags...)
	if err != nil {
		return err
	}
	p.main = func() *node.Node { return n }
	p.startMain = func() (err error) {
		n, err = node.Start(binary, n.Addr, data, flags...)
		return err
	}
	p.closers = append(p.closers, func() error { return n.Stop() })
	return nil
}

func (p *deployment) openThree(binary, data string) error {
	t, err := node.StartTrio(binary, data)
	if err != nil {
		return err
	}
	p.main = func() *node.Node { return t.Nodes[0] }
	p.startMain = t.Complete
	p.closers = append(p.closers, func() error { t.Kill(); return nil })
	return nil
}

func (p *deployment) openGuarded(binary, data string) error {
	file := filepath.Join(data, "users.acl")
	users := fmt.Sprintf("user default off\nuser %s on #%x %s\n", user, sha256.Sum256([]byte(password)), rules)
	if err := os.WriteFile(file, []byte(users), 0o600); err != nil {
		return fmt.Errorf("write the users: %w", err)
	}
	n, err := node.Start(binary, redisd.FreeAddr(), filepath.Join(data, "guarded"), "--acl-file", file)
	if err != nil {
		return err
	}
	p.guarded = n
	p.closers = append(p.closers, n.Stop)
	return nil
}

// restart gracefully restarts the main server.
func (p *deployment) restart() error {
	if err := p.main().Stop(); err != nil {
		return fmt.Errorf("stop for the restart: %w", err)
	}
	if err := p.startMain(); err != nil {
		return fmt.Errorf("restart: %w", err)
	}
	return nil
}

// close stops the servers in reverse order.
func (p *deployment) close() error {
	var errs []error
	for i := len(p.closers) - 1; i >= 0; i-- {
		errs = append(errs, p.closers[i]())
	}
	return errors.Join(errs...)
}

// environment returns the variables that describe the servers to a scenario.
func (p *deployment) environment(client string) ([]string, error) {
	send, err := filepath.Abs(filepath.Join(folder, "send"))
	if err != nil {
		return nil, fmt.Errorf("look for send: %w", err)
	}
	return append(os.Environ(),
		"SEMSERVER_ADDR="+p.main().Addr,
		"SEMSERVER_MODE="+p.mode,
		"SEMSERVER_KEY="+filepath.Base(client)+":",
		"SEMSERVER_AUTH_ADDR="+p.guarded.Addr,
		"SEMSERVER_USER="+user,
		"SEMSERVER_PASSWORD="+password,
		"SEMSERVER_TLS_ADDR="+p.secure.Addr,
		"SEMSERVER_TLS_CA="+p.certFiles.ca,
		"SEMSERVER_SEND="+send,
	), nil
}
