package cluster

import (
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/semserver/semserver/cluster/storage"
	"github.com/semserver/semserver/fsm"
	"github.com/semserver/semserver/internal/trial"
	"github.com/semserver/semserver/semaphore"
)

// slowDisk is a log store that flushes nothing while its gate is locked, and refuses everything while it is full.
type slowDisk struct {
	raft.LogStore
	gate sync.RWMutex
	full bool // guarded by gate
}

// StoreLogs implements raft.LogStore.
func (d *slowDisk) StoreLogs(entries []*raft.Log) error {
	d.gate.RLock()
	defer d.gate.RUnlock()
	if d.full {
		return errors.New("no space left on device")
	}
	return d.LogStore.StoreLogs(entries)
}

func (d *slowDisk) fill(full bool) {
	d.gate.Lock()
	defer d.gate.Unlock()
	d.full = full
}

// onSlowDisks opens a cluster of so many nodes, and returns who leads, and on which disk, and the others.
func onSlowDisks(t *testing.T, count int, logStore string) (leader *Node, disk *slowDisk, followers []*Node) {
	t.Helper()
	disks := map[*Node]*slowDisk{}
	nodes := severalBy(t, count, func(cfg Config) (*Node, error) {
		cfg.LogStore = logStore
		cfg = cfg.complete()
		id, stores, err := openDirectory(cfg)
		if err != nil {
			return nil, err
		}
		d := &slowDisk{LogStore: stores.early.LogStore}
		stores.early.LogStore = d
		n := assemble(cfg, id, stores)
		if err := n.startRaft(); err != nil {
			return nil, err
		}
		n.start()
		disks[n] = d
		return n, nil
	})
	leader, followers = roles(t, nodes)
	return leader, disks[leader], followers
}

func ask(n *Node, r semaphore.Request) <-chan semaphore.Reply {
	reply := make(chan semaphore.Reply, 1)
	go func() { reply <- n.Do([]semaphore.Request{r})[0] }()
	return reply
}

// An entry that two of three have is committed, unless one of them only says so.
func TestNobodyLearnsOfAnEntryThatTheLeaderHasNotFlushed(t *testing.T) {
	leader, disk, followers := onSlowDisks(t, 3, LogStoreWAL)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	replies := []<-chan semaphore.Reply{ask(leader, forHolder("a", 0)), ask(followers[0], forHolder("b", 0))}
	trial.Until(t, "sent before it is flushed, and held committed by Raft", func() bool { return leader.raft.CommitIndex() > before })
	committed := time.Now()
	for _, n := range followers {
		trial.Until(t, "told of later", func() bool { return n.raft.LastContact().After(committed.Add(5 * commitTimeout)) })
		if got := n.raft.CommitIndex(); got > before {
			t.Errorf("a follower takes entry %d for committed, the leader has flushed %d", got, before)
		}
	}
	for i, reply := range replies {
		select {
		case r := <-reply:
			t.Errorf("client %d was answered %+v before the leader had flushed its request", i, r)
		default:
		}
	}
	disk.gate.Unlock()
	for i, reply := range replies {
		if r := <-reply; r.Err != nil || r.Value == nil {
			t.Errorf("client %d: got %+v, want a grant", i, r)
		}
	}
}

// Where nobody else counts, Raft holds an entry committed as soon as the log store has taken it.
func TestClusterOfOneAnswersWhatIsFlushed(t *testing.T) {
	leader, disk, _ := onSlowDisks(t, 1, LogStoreWAL)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 1})
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	reply := ask(leader, forHolder("a", 0))
	trial.Until(t, "held committed by Raft", func() bool { return leader.raft.AppliedIndex() > before })
	select {
	case r := <-reply:
		t.Errorf("answered %+v before the request was flushed", r)
	default:
	}
	disk.gate.Unlock()
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
}

// anyLeads waits until one of these nodes leads, and asks for that each time it looks.
func anyLeads(t *testing.T, nodes []*Node, ask func()) {
	t.Helper()
	trial.Until(t, "led by another", func() bool {
		ask()
		return slices.ContainsFunc(nodes, func(n *Node) bool { return n.proposer.leading() != nil })
	})
}

// A leader that has sent what its own disk then refuses makes way for another, and what was asked of it is
// decided once.
func TestLeaderWhoseDiskRefusesWhatItHasSentMakesWay(t *testing.T) {
	leader, disk, followers := onSlowDisks(t, 3, LogStoreWAL)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.fill(true)
	reply := ask(leader, forHolder("a", 0))
	anyLeads(t, followers, func() {})
	acquire(t, followers[0], forHolder("b", 0))
	disk.fill(false)
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
	if got := inform(t, followers[1]).InUse; got != 2 {
		t.Errorf("%d permits in use, want 2", got)
	}
}

// A log store that cannot know whether there is room takes nothing early: the node goes on as a follower, and serves
// its clients through the next leader, however long its disk is full.
func TestLeaderWithBoltDBWhoseDiskIsFullFollowsTheNext(t *testing.T) {
	leader, disk, followers := onSlowDisks(t, 3, LogStoreBoltDB)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.fill(true)
	ask(leader, forHolder("a", 0)) // its disk has the last word on it, which it does not say
	anyLeads(t, followers, func() {})
	acquire(t, leader, forHolder("b", 0))
}

// How a node votes depends on what it has. So it enters no term before that is on its disk.
func TestTermDoesNotChangeBeforeTheLogIsFlushed(t *testing.T) {
	leader, disk, followers := onSlowDisks(t, 3, LogStoreWAL)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	term := leader.raft.CurrentTerm()
	disk.gate.Lock()
	before := leader.raft.LastIndex()
	reply := ask(leader, forHolder("a", 0))
	trial.Until(t, "on the disks of the others", func() bool {
		return followers[0].raft.LastIndex() > before && followers[1].raft.LastIndex() > before
	})
	anyLeads(t, followers, func() {
		leader.raft.LeadershipTransfer() // again, where a slow machine had no time for it
	})
	if got, err := leader.stores.stable.GetUint64([]byte(currentTerm)); got != term || err != nil {
		t.Errorf("term %d, %v, want %d until the disk has taken the log", got, err, term)
	}
	disk.gate.Unlock()
	if r := <-reply; r.Err != nil || r.Value == nil {
		t.Errorf("got %+v, want a grant", r)
	}
}

func TestNodeStopsThoughItsDiskRefusesWhatItHasSent(t *testing.T) {
	leader, disk, _ := onSlowDisks(t, 3, LogStoreWAL)
	do(t, leader, semaphore.Create{Key: "k", Capacity: 2})
	disk.fill(true)
	reply := ask(leader, forHolder("a", 0))
	trial.Until(t, "refused", func() bool {
		leader.stores.early.mu.Lock()
		defer leader.stores.early.mu.Unlock()
		return leader.stores.early.refused != nil
	})
	closeNode(t, leader)
	if r := <-reply; !errors.Is(r.Err, semaphore.Uncertain("a")) {
		t.Errorf("got %+v, want UNCERTAIN", r)
	}
}

// Cutting the log, for one, needs to know where it ends.
func TestEndOfTheLogIsKnownWhileTheLeaderIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := newEarlyLog(lateDisk{raft.NewInmemStore(), make(power), rand.New(rand.NewPCG(1, 1))})
		known := make(chan uint64)
		for i := uint64(1); ; i++ {
			if _, err := log.take([]*raft.Log{{Index: i}}, true); err != nil {
				t.Fatal(err)
			}
			if i == 10 {
				go func() {
					last, err := log.LastIndex()
					if err != nil {
						t.Error(err)
					}
					known <- last
				}()
			}
			select {
			case last := <-known:
				if last < 10 {
					t.Errorf("the log is said to end at %d, 10 was taken before", last)
				}
				log.close()
				return
			case <-time.After(time.Millisecond): // less than a flush takes: there is always something pending
			}
			if i == 10_000 {
				t.Fatal("not known after 10 s")
			}
		}
	})
}

// Who the members are, for one, counts from the moment at which Raft hears that it is stored.
func TestWhatIsNotTakenEarlyIsStoredBehindAllThatWas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := raft.NewInmemStore()
		log := newEarlyLog(lateDisk{disk, make(power), rand.New(rand.NewPCG(1, 1))})
		if _, err := log.take([]*raft.Log{{Index: 1}}, true); err != nil {
			t.Fatal(err)
		}
		if err := log.StoreLog(&raft.Log{Index: 2, Type: raft.LogConfiguration}); err != nil {
			t.Fatal(err)
		}
		for index := uint64(1); index <= 2; index++ {
			if err := disk.GetLog(index, new(raft.Log)); err != nil {
				t.Errorf("entry %d: %v", index, err)
			}
		}
	})
}

// Raft takes for applied what the state machine was given, and would name the snapshot after it.
func TestNodeThatIsClosedOverItsLogTakesNoSnapshot(t *testing.T) {
	m := assemble(testConfig(""), storage.Identity{ID: "n"}, nil).machine
	m.flushed = func(index uint64) bool { return index < 2 }
	open := func(index uint64) *raft.Log {
		return &raft.Log{Index: index, Term: index, Type: raft.LogCommand, Data: fsm.EncodeTermStart(fsm.TermStart{Term: index, Process: 7})}
	}
	m.ApplyBatch([]*raft.Log{open(1)})
	if _, err := m.Snapshot(); err != nil {
		t.Errorf("got %v, want a snapshot of what was flushed", err)
	}
	m.ApplyBatch([]*raft.Log{open(2)})
	if _, err := m.Snapshot(); err == nil {
		t.Error("a snapshot was taken without an entry that Raft takes for applied")
	}
}
