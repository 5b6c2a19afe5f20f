package scenario

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"reflect"
	"time"
)

const (
	poll        = 20 * time.Millisecond
	pollTimeout = time.Minute // generous, for slow machines
)

// Variable returns a required environment variable.
func Variable(name string) string {
	value := os.Getenv(name)
	if value == "" {
		fmt.Fprintln(os.Stderr, name, "is not set")
		os.Exit(2)
	}
	return value
}

// Trust returns a TLS configuration that trusts the test server.
func Trust() *tls.Config {
	pem, err := os.ReadFile(Variable("SEMSERVER_TLS_CA"))
	Must(err)
	pool := x509.NewCertPool()
	Check("certificates are read", pool.AppendCertsFromPEM(pem), true)
	return &tls.Config{RootCAs: pool}
}

// Check fails the step unless got equals want.
func Check(what string, got, want any) {
	if !reflect.DeepEqual(got, want) {
		panic(fmt.Errorf("%s: got %v, want %v", what, got, want))
	}
}

// Must fails the step if err is not nil.
func Must(err error) {
	if err != nil {
		panic(err)
	}
}

// Until polls until the condition is true.
func Until(what string, holds func() bool) {
	for end := time.Now().Add(pollTimeout); !holds(); time.Sleep(poll) {
		if time.Now().After(end) {
			panic(fmt.Errorf("timed out after %v: %s", pollTimeout, what))
		}
	}
}

// Send sends a command and fails the step on error.
func Send(c Client, words ...any) any {
	reply, err := c.Do(context.Background(), words...)
	Must(err)
	return reply
}

// InfoField returns a field of SEM.INFO.
func InfoField(c Client, key, name string) int64 {
	return field(Send(c, "SEM.INFO", key), name).(int64)
}

// field returns a value of a map, in any form that a client gives it.
func field(reply any, name string) any {
	switch reply := reply.(type) {
	case map[string]any:
		return reply[name]
	case map[any]any:
		return reply[name]
	case []any:
		for i := 0; i+1 < len(reply); i += 2 {
			if reply[i] == name {
				return reply[i+1]
			}
		}
	}
	panic(fmt.Errorf("%v has no %s", reply, name))
}

// Waited returns how long a holder has been queued, or -1 if it is not.
func Waited(c Client, key, holder string) time.Duration {
	for _, row := range Send(c, "SEM.WAITERS", key).([]any)[1].([]any) {
		if row := row.([]any); row[0] == holder {
			return time.Duration(row[2].(int64)) * time.Millisecond
		}
	}
	return -1
}

// Granted is the result of a wait.
type Granted struct {
	Grant *Grant
	Err   error
}

// Background runs a wait in a goroutine.
func Background(wait func() (*Grant, error)) <-chan Granted {
	done := make(chan Granted, 1)
	go func() {
		grant, err := wait()
		done <- Granted{grant, err}
	}()
	return done
}

// Await returns the grant of a background wait.
func Await(done <-chan Granted) *Grant {
	select {
	case g := <-done:
		Must(g.Err)
		Check("a grant", g.Grant != nil, true)
		return g.Grant
	case <-time.After(pollTimeout):
		panic(fmt.Errorf("still waiting after %v", pollTimeout))
	}
}

// Cause returns the innermost error, which omits the varying network addresses.
func Cause(err error) error {
	for {
		inner := errors.Unwrap(err)
		if inner == nil {
			return err
		}
		err = inner
	}
}
