package upkeep

import (
	"cmp"
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/semserver/semserver/internal/wakeup"
	"github.com/semserver/semserver/redisbackend/internal/conn"
	"github.com/semserver/semserver/redisbackend/internal/mirror"
	"github.com/semserver/semserver/redisbackend/internal/script"
	"github.com/semserver/semserver/redisbackend/internal/timing"
	"github.com/semserver/semserver/semaphore"
)

// A sharer sends this server's journals and events to the other servers, and applies theirs. A message that fails is not
// sent again. The gap starts a walk, which makes up for the journals, and is reported for the sake of the events.
type sharer struct {
	Config
	started time.Time
	channel string
	client  *conn.Client
	mirror  *mirror.Mirror
	sendNow chan struct{}
	walkNow chan<- struct{}
	data    atomic.Int64 // the name of the data

	// receiving is held while the journals of a message are applied, so that none follows startOver.
	receiving sync.Mutex

	// sending is held while messages are sent, and guards the fields below it.
	sending   sync.Mutex
	sent      uint64 // message.Number
	sentAt    time.Time
	hasLeft   bool
	hasWarned bool

	// mu guards the fields below. It is taken last.
	mu        sync.Mutex
	roster    roster
	outbox    mirror.Outbox
	next      message             // the other parts of the next message
	asked     uint64              // the last question.Number
	questions map[string]question // of the other servers, by their IDs, until they are answered
}

func newSharer(cfg Config, client *conn.Client, m *mirror.Mirror, walkNow chan<- struct{}) *sharer {
	return &sharer{
		Config:  cfg,
		started: time.Now(),
		channel: cfg.Caller.Layout.News(cfg.Caller.Database),
		client:  client,
		mirror:  m,
		sendNow: make(chan struct{}, 1),
		walkNow: walkNow,
		sentAt:  time.Now(),
	}
}

// run sends messages until ctx is done. News that follows a quiet time goes out at once.
func (s *sharer) run(ctx context.Context) {
	for {
		s.send(ctx)
		wakeup.Sleep(ctx, timing.Share, nil)
		if !wakeup.Sleep(ctx, timing.Beat-timing.Share, s.sendNow) {
			return
		}
	}
}

// addJournal shares the journal of a call. A single server saves that work.
func (s *sharer) addJournal(name string, j *script.Journal) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.roster.isAlone() && s.outbox.Add(name, j) {
		wakeup.Notify(s.sendNow)
	}
}

// addEvent reports and shares an event. Even a server that hears no other sends it, because others may hear this one.
func (s *sharer) addEvent(e event) {
	s.report(e)

	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.next.Events) == maxEvents {
		s.next.OmittedEvents++
		return
	}
	s.next.Events = append(s.next.Events, e)
	wakeup.Notify(s.sendNow)
}

func (s *sharer) report(e event) {
	at := time.UnixMicro(cmp.Or(e.Stamp, time.Now().UnixMicro()))
	if e.Expiry != nil {
		s.Applied(at, []semaphore.Expiry{*e.Expiry}, nil)
	} else if e.Change != nil {
		s.Applied(at, nil, []semaphore.Change{*e.Change})
	}
}

// beginRollCall keeps the other servers in the roster, and makes them join at once. An idle one would otherwise wait for
// its next health check.
func (s *sharer) beginRollCall() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.roster.hasJoined = true
	s.next.HasJoined = true
	wakeup.Notify(s.sendNow)
}

// ask asks the other servers for their copies of semaphores. hasAnswers reports whether the mirror has them all.
func (s *sharer) ask(names []string) (hasAnswers func() bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	number := s.asked
	s.next.Question = question{Number: number, Names: names}
	wakeup.Notify(s.sendNow)

	return func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.roster.allHaveAnswered(number)
	}
}

// greet waits until the other servers have had a message, and so share with this one. It gives up without Pub/Sub.
func (s *sharer) greet(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, timing.Reconnect)
	defer cancel()
	await(ctx, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.roster.hearsItself() {
			wakeup.Notify(s.sendNow) // the subscription may have come after the last message
		}
		return s.roster.hearsItself()
	})
}

// peers returns the IDs of the other servers, and whether those are all.
func (s *sharer) peers() (ids []string, areAll bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.roster.ids(), s.roster.isComplete()
}

// startOver clears the mirror and all unsent news, because the server has met other data.
func (s *sharer) startOver(data int64) {
	s.receiving.Lock()
	defer s.receiving.Unlock()
	s.mirror.Clear()

	s.mu.Lock()
	defer s.mu.Unlock()
	s.data.Store(data)
	s.roster = roster{}
	s.outbox = mirror.Outbox{}
	s.next = message{}
}

// leave sends the last message.
func (s *sharer) leave(ctx context.Context) {
	s.mu.Lock()
	s.next.IsLeaving = true
	s.mu.Unlock()
	s.send(ctx)
}

// send publishes all news, or a message without any.
func (s *sharer) send(ctx context.Context) {
	s.sending.Lock()
	defer s.sending.Unlock()
	if s.hasLeft {
		return
	}
	news := s.takeNews()
	s.hasLeft = news.IsLeaving

	var err error
	for _, part := range news.split() {
		s.sent++
		part.Number = s.sent
		if err = s.publish(ctx, part); err != nil {
			break
		}
	}

	isRefused := conn.IsRejected(err)
	if isRefused && !s.hasWarned {
		s.hasWarned = true
		s.Logger.Warn("cannot publish, so the other servers learn of this one's grants seconds late; allow PUBLISH on this channel",
			"channel", s.channel, "error", err)
	}
	if err == nil || isRefused {
		s.mu.Lock()
		hasGap := s.roster.advance(time.Since(s.sentAt))
		if hasGap {
			s.Missed()
		}
		s.mu.Unlock()
		s.sentAt = time.Now()
	}
}

func (s *sharer) publish(ctx context.Context, m message) error {
	payload, err := m.encode(s.Caller.ID)
	if err != nil {
		return err
	}
	return s.client.Redis().Publish(ctx, s.channel, payload).Err()
}

// takeNews returns all that the other servers have not been told yet.
func (s *sharer) takeNews() message {
	s.mu.Lock()
	news := s.next
	news.Data = s.data.Load()
	outbox := s.outbox
	questions := s.questions
	s.next = message{}
	s.outbox = mirror.Outbox{}
	s.questions = nil
	s.mu.Unlock()

	for name, journal := range outbox.Journals {
		news.Journals = append(news.Journals, namedJournal{Name: name, Journal: journal})
	}
	if len(questions) == 0 {
		return news
	}

	s.client.AwaitReplies() // a call may have made a grant just before the key was lost
	news.Answers = map[string]uint64{}
	for asker, q := range questions {
		news.Answers[asker] = q.Number
		for _, name := range q.Names {
			news.Journals = append(news.Journals, namedJournal{Name: name, Journal: s.mirror.Copy(name)})
		}
	}
	return news
}

// receive handles a message of any server.
func (s *sharer) receive(payload string) {
	sender, encoded, _ := strings.Cut(payload, " ")
	if sender == s.Caller.ID {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.roster.hearItself()
		return
	}

	m, err := decodeMessage(encoded)
	if err != nil {
		s.Logger.Debug("cannot read the message of another server", "error", err)
		return
	}
	if m.HasJoined {
		s.client.CheckNow() // whatever its data, because it may have found Redis empty and named it
	}

	s.receiving.Lock()
	defer s.receiving.Unlock()
	if m.Data != s.data.Load() {
		return
	}
	for _, j := range m.Journals {
		s.mirror.Apply(j.Name, &j.Journal)
	}
	for _, e := range m.Events {
		s.report(e)
	}
	s.noteSender(sender, m) // only now, because an answer counts once its journals are in the mirror
}

func (s *sharer) noteSender(sender string, m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew, hasGap := s.roster.hear(sender, m.Number, m.Answers[s.Caller.ID])
	if hasGap {
		wakeup.Notify(s.walkNow)
	}

	// Nobody expects a server to know the events from before its start.
	isFromBeforeStart := isNew && time.Since(s.started) < timing.PeerSilence
	if m.OmittedEvents > 0 || (hasGap && !isFromBeforeStart) {
		s.Missed()
	}

	if m.IsLeaving {
		delete(s.roster.peers, sender)
		return
	}
	if m.Question.Number != 0 {
		if s.questions == nil {
			s.questions = map[string]question{}
		}
		s.questions[sender] = m.Question
	}
	if isNew || m.Question.Number != 0 {
		wakeup.Notify(s.sendNow)
	}
}
