package testcluster

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/semserver/semserver/internal/testutil/resptest"
)

const infoTimeout = time.Second

// Role returns the Raft role and term of the node at addr.
func Role(addr string) (role string, term int64, err error) {
	fields, err := raftInfo(addr)
	if err != nil {
		return "", 0, err
	}
	term, err = strconv.ParseInt(fields["raft_term"], 10, 64)
	if err != nil {
		return "", 0, fmt.Errorf("raft_term: %w", err)
	}
	return fields["raft_role"], term, nil
}

// Applied returns the last applied log index of the node at addr.
func Applied(addr string) (int64, error) {
	fields, err := raftInfo(addr)
	if err != nil {
		return 0, err
	}
	index, err := strconv.ParseInt(fields["raft_applied_index"], 10, 64)
	if err != nil {
		return 0, fmt.Errorf("raft_applied_index: %w", err)
	}
	return index, nil
}

// raftInfo returns the fields of INFO raft.
func raftInfo(addr string) (map[string]string, error) {
	conn, err := resptest.Dial(addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	if err := conn.Send("INFO", "raft"); err != nil {
		return nil, err
	}
	reply, err := conn.Receive(infoTimeout)
	if err != nil {
		return nil, err
	}
	text, ok := reply.(string)
	if !ok {
		return nil, fmt.Errorf("INFO raft: %v", reply)
	}
	fields := map[string]string{}
	for line := range strings.Lines(text) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[name] = value
		}
	}
	return fields, nil
}
