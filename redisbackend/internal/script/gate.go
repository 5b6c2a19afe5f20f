package script

import (
	"strconv"
	"time"
)

// The commands of this file work on a server's watermark and on the gate; see gate.lua. known is the last stamp that the
// server has seen on that master.

// NoStamp is the known stamp of a server that takes every loss for a new start.
const NoStamp = -1

// Touch returns the command with which a health check raises a watermark, unless that shows a loss.
func (c Caller) Touch(watermark string, known int64) []any {
	return []any{"FCALL", c.Library.Name + "_touch", 1, watermark, c.scope(), known}
}

// Join describes a server that takes part in a roll call.
type Join struct {
	// StartsOver starts a new roll call, because Redis has just been empty.
	StartsOver bool
	// Wait is how long the roll call waits at least, unless it gets all answers.
	Wait time.Duration
	// Stamp is the latest one that the server has heard of. All later stamps exceed it, even if the clock has gone back.
	Stamp int64
}

// Join returns the command that joins the roll call, if there is one. It raises the watermark even after a loss.
func (c Caller) Join(watermark string, known int64, j Join) []any {
	return []any{
		"FCALL", c.Library.Name + "_join", 1, watermark, c.scope(), max(known, j.Stamp),
		c.ID, j.StartsOver, j.Wait.Milliseconds(),
	}
}

// Answer is a server's answer to a roll call.
type Answer struct {
	// IsDone means that the server has put back all that it has. Otherwise the answer only asks for more time.
	IsDone bool
	// IsInformed means that the server knows all semaphores and all servers. Only such an answer can end a roll call early.
	IsInformed bool
	// Peers are the servers to wait for.
	Peers []string
}

// Answer returns the command that answers a roll call. It has no effect on a later one.
func (c Caller) Answer(watermark string, known, rollCall int64, a Answer) []any {
	command := []any{"FCALL", c.Library.Name + "_answer", 1, watermark, c.scope(), known, c.ID, rollCall, a.IsDone, a.IsInformed}
	for _, peer := range a.Peers {
		command = append(command, peer)
	}
	return command
}

// CheckCrossSlot returns a command that declares one watermark and writes to another, as calls do on a Redis Cluster.
// Its reply is nil, or a string with the reason why Redis forbids that.
func (c Caller) CheckCrossSlot(declared, undeclared string) []any {
	return []any{"FCALL", c.Library.Name + "_check_cross_slot", 1, declared, undeclared}
}

// scope names the gate that the caller shares with the other servers of the same semaphores.
func (c Caller) scope() string { return strconv.Itoa(c.Database) + ":" + c.Layout.prefix }
