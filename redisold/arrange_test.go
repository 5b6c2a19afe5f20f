package redisold

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/semserver/semserver/redisold/script"
	"github.com/semserver/semserver/semaphore"
)

func TestAcquiresComeBehindWhatOthersAskForAtTheSameTime(t *testing.T) {
	// A word is a request: a acquire, r release, n renew, g give back; then its holder, then whoever asked.
	for _, c := range []struct{ name, came, want string }{
		{"one connection each", "a1A r2B a3C n4D a5E", "r2B n4D a1A a3C a5E"},
		{"one connection keeps its order", "a1A r2A r3B a4B n5A", "r3B a1A r2A a4B n5A"},
		{"one holder keeps its order", "a1A r1B a2C r3D r1D", "r3D a1A r1B a2C r1D"},
		{"what a connection asks for behind another's holder stays behind it", "a1A r1B n2B r3C", "r3C a1A r1B n2B"},
		{"acquires only", "a2A a1B a3A", "a2A a1B a3A"},
		{"who may have been served already stays where he is", "a1A r2B! r3C", "a1A r2B! r3C"},
		{"what is given back stays where it is", "a1A g2- r3C", "a1A g2- r3C"},
	} {
		t.Run(c.name, func(t *testing.T) {
			errands, words, items := map[byte]*errand{}, map[*item]string{}, []*item(nil)
			for word := range strings.FieldsSeq(c.came) {
				it := itemOf(word)
				if who := word[2]; who != '-' {
					if errands[who] == nil {
						errands[who] = &errand{}
					}
					it.errand = errands[who]
				}
				words[it], items = word, append(items, it)
			}
			var got []string
			for _, it := range arrange(items) {
				got = append(got, words[it])
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func itemOf(word string) *item {
	holder := word[1:2]
	it := &item{doubtful: strings.HasSuffix(word, "!")}
	switch word[0] {
	case 'a':
		it.request = semaphore.Acquire{Holder: holder}
	case 'r':
		it.request = semaphore.Release{Holder: holder}
	case 'n':
		it.request = semaphore.Renew{Holder: holder}
	case 'g':
		it.request = script.GiveBack{Holder: holder}
	}
	return it
}

func TestTheNextCallIsOnItsWayWhenThoseOfTheLastAreTold(t *testing.T) {
	inBubble(t, 2, func(b *bubble) {
		b.books.set(nil)
		first, second := make(chan int), make(chan semaphore.Reply)
		go func() {
			b.do(semaphore.Acquire{Key: testKey, Holder: "a", Permits: 1, Lease: time.Hour})
			first <- b.books.number()
		}()
		synctest.Wait() // it is under way
		go func() { second <- b.do(semaphore.Acquire{Key: testKey, Holder: "b", Permits: 1, Lease: time.Hour}) }()
		if got := <-first; got != 2 {
			t.Errorf("calls when the first one is answered: got %d, want 2", got)
		}
		if got := <-second; got.Value == nil {
			t.Errorf("got %v, want a grant", got.Err)
		}
	})
}
