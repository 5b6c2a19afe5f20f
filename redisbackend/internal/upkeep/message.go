package upkeep

import (
	"bytes"
	"encoding/gob"
	"fmt"
	"strings"

	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/semaphore"
)

// Limits of a message. Redis disconnects a subscriber that falls behind by some megabytes.
const (
	maxMessageBytes = 256 << 10 // of journals, after which the next one starts another message
	maxEvents       = 256
)

// A message is what a server tells the others. Its payload is the server's ID, a space, and the message as a gob.
//
// Later releases must be able to read it, and a gob matches fields by name and skips unknown ones. So add fields here
// and in the types below, but neither rename one nor change its type. TestMessageOfFirstReleaseIsReadable checks that.
type message struct {
	Data   int64  // the name of the data that the rest is about
	Number uint64 // counts the sender's messages, so that a gap shows

	Journals []namedJournal

	// Events has what the sender's calls have changed or found expired. OmittedEvents counts those beyond maxEvents.
	Events        []event
	OmittedEvents int

	HasJoined bool // the sender has joined a roll call, so the others should check for one
	IsLeaving bool // this is its last message

	// Question asks the others for their copies of semaphores. Answers has the last question of each server that the
	// Journals up to this message answer.
	Question question
	Answers  map[string]uint64
}

type namedJournal struct {
	Name    string
	Journal script.Journal
}

// An event has a Change or an Expiry.
type event struct {
	Stamp  int64 // of its call; 0 from the first release
	Change *semaphore.Change
	Expiry *semaphore.Expiry
}

type question struct {
	Number uint64 // 0 if there is none
	Names  []string
}

// size estimates the bytes of a journal in a message.
func (j namedJournal) size() int {
	const perSighting = 32
	size := len(j.Name) + len(j.Journal.Before) + len(j.Journal.After)
	for _, s := range j.Journal.Sightings {
		size += perSighting + len(s.Member) + len(s.Record)
	}
	return size
}

// split returns messages of a limited size. The last one has all that is not a journal.
func (m message) split() []message {
	var parts []message
	first, size := 0, 0
	for i, j := range m.Journals {
		if size >= maxMessageBytes {
			parts = append(parts, message{Data: m.Data, Journals: m.Journals[first:i]})
			first = i
			size = 0
		}
		size += j.size()
	}
	m.Journals = m.Journals[first:]
	return append(parts, m)
}

func (m message) encode(sender string) ([]byte, error) {
	payload := bytes.NewBufferString(sender + " ")
	if err := gob.NewEncoder(payload).Encode(m); err != nil {
		return nil, fmt.Errorf("encode message: %w", err)
	}
	return payload.Bytes(), nil
}

// decodeMessage decodes what follows the sender in a payload.
func decodeMessage(encoded string) (message, error) {
	var m message
	if err := gob.NewDecoder(strings.NewReader(encoded)).Decode(&m); err != nil {
		return message{}, fmt.Errorf("decode message: %w", err)
	}
	for _, j := range m.Journals {
		for _, s := range j.Journal.Sightings {
			if !s.IsValid() {
				return message{}, fmt.Errorf("decode message: %w", script.ErrBadRecord)
			}
		}
	}
	return m, nil
}
