package saved_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved"
)

// A simTally numbers its calls like a simRoom, but its memory runs ahead of the disk. Whatever anybody learns from it has to be on disk already.
type simTally struct {
	chat.Recipe // the title is the name of the last call
	sim         *sim
}

// tallyKeys has two keys in one slot, and two in others.
var tallyKeys = func() []string {
	slotOf := func(key string) int { return storeapi.SlotOf(storeapi.KeyID("tally", key)) }
	twin := 0
	for slotOf(strconv.Itoa(twin)) != slotOf("a") {
		twin++
	}
	return []string{"a", strconv.Itoa(twin), "b", "c"}
}()

// lastLine is an entry with the key of the last line. It only grows.
const lastLine = "last line"

func lineKey(number uint32) string { return fmt.Sprintf("#%06d", number) }

// Say adds a line, and returns its number.
func (x *simTally) Say(ctx context.Context, name string) (uint32, error) {
	x.Said++
	x.Title = name
	changes := []saved.Change{saved.Recipe(x.Recipe), saved.Entries(saved.Entry{Key: lineKey(x.Said), Value: []byte(name)})}
	changes = append(changes, saved.EmitBytes([]byte(name)), saved.Entries(saved.Entry{Key: lastLine, Value: []byte(lineKey(x.Said))}))
	if isRemembered(x.Said) {
		soon := saved.Now(ctx).Add(rand.N(2 * time.Second))
		changes = append(changes, saved.Reminder(lineKey(x.Said), soon), saved.Reminder(hopeless, soon))
	}
	if rand.IntN(10) == 0 {
		return x.Said, saved.Write(ctx, changes...)
	}
	if rand.IntN(40) == 0 {
		changes = append(changes, saved.Entries(saved.Entry{Key: strings.Repeat("too long", 10)}))
	}
	_ = saved.StartWrite(ctx, changes...) // Even a method that ignores the error acknowledges nothing.
	switch rand.IntN(20) {
	case 0, 1:
		witness := chat.NewRoom(simWitness{sim: x.sim, key: saved.Key(ctx), number: x.Said})
		defer witness.Release()
		_, _ = witness.Say(context.WithoutCancel(ctx), name)
	case 2:
		if got, err := saved.Get(ctx, lineKey(x.Said)); err == nil && string(got) != name {
			x.sim.Errorf("%s has written %q, and reads %q", saved.Key(ctx), name, got)
		}
	case 3:
		if rand.IntN(4) == 0 {
			panic("on purpose")
		}
	}
	return x.Said, nil
}

// isRemembered reports whether a line sets a reminder. Its name is the key of the line.
func isRemembered(number uint32) bool { return number%4 == 0 }

// hopeless is a reminder that always fails.
const hopeless = "hopeless"

// OnReminder records that it has run. It may fail before that.
func (x *simTally) OnReminder(ctx context.Context, name string) error {
	if name == hopeless || rand.IntN(8) == 0 {
		return errors.New("not now")
	}
	if name > lineKey(x.Said) {
		x.sim.Errorf("%s has %d lines, and is reminded of %s", saved.Key(ctx), x.Said, name)
	}
	return saved.StartWrite(ctx, saved.Entries(saved.Entry{Key: "reminded of " + name, Value: []byte("yes")}))
}

// Read returns the last line and its number, from memory.
func (x *simTally) Read(context.Context) (string, []string, error) {
	return x.Title, []string{fmt.Sprint(x.Said)}, nil
}

// A simWitness is called by a tally that has just added a line.
type simWitness struct {
	chat.RoomServer
	sim    *sim
	key    string
	number uint32
}

func (w simWitness) Say(_ context.Context, name string) (uint32, error) {
	w.sim.learn("a call", w.key, w.number, name)
	return 0, nil
}

// A simLine is a line of a tally that somebody has learned of.
type simLine struct {
	key    string
	number uint32
	name   string
}

// entries returns the entries that a tally has on disk.
func (s *sim) entries(key string) map[string]string {
	id := storeapi.KeyID("tally", key)
	return s.server.EntriesOf(storeapi.SlotOf(id), "e"+id)
}

func (s *sim) lines(key string) map[string]string {
	all := s.entries(key)
	maps.DeleteFunc(all, func(key, _ string) bool { return key[0] != '#' })
	return all
}

// learn checks that a line is on disk, and remembers it for checkTallies.
func (s *sim) learn(how, key string, number uint32, name string) {
	if got := s.lines(key)[lineKey(number)]; got != name {
		s.Errorf("%s of %s shows %q as line %d, and the disk has %q", how, key, name, number, got)
	}
	s.learned.Store(simLine{key, number, name}, true)
}

// callTallies makes bursts of calls until the run is over. So writes wait for each other, and share statements.
func (s *sim) callTallies(random *rand.Rand) {
	var calls sync.WaitGroup
	defer calls.Wait()
	room := make(chan struct{}, 32)
	for n := 0; ; n++ {
		pause := time.Duration(random.IntN(2)) * time.Millisecond
		if random.IntN(8) == 0 {
			pause = time.Duration(random.IntN(400)) * time.Millisecond
		}
		time.Sleep(pause)
		select {
		case <-s.over:
			return
		case room <- struct{}{}:
		}
		key, isRead := tallyKeys[random.IntN(len(tallyKeys))], random.IntN(5) == 0
		calls.Go(func() {
			defer func() { <-room }()
			err := s.callTally(key, fmt.Sprint("line", n), isRead)
			if err != nil && !mayFail(err) && !isOnPurpose(err) {
				s.Errorf("a call on the tally %s: %v", key, err)
			}
		})
	}
}

// isOnPurpose reports whether err is one of those that a tally causes at random.
func isOnPurpose(err error) bool {
	return strings.Contains(err.Error(), "too long") || strings.Contains(err.Error(), "on purpose")
}

// addLine adds a line to a tally, and tries again if the tally fails on purpose.
func (s *sim) addLine(key, name string) error {
	for {
		if err := s.callTally(key, name, false); err == nil || !isOnPurpose(err) {
			return err
		}
	}
}

func (s *sim) callTally(key, name string, isRead bool) error {
	tally := chat.Room{Ref: s.guide.At("tally", key)}
	if !isRead {
		number, err := tally.Say(context.Background(), name)
		if err == nil {
			s.learn("a result", key, number, name)
		}
		return err
	}
	last, said, err := tally.Read(context.Background())
	if err == nil && last != "" {
		number, _ := strconv.Atoi(said[0])
		s.learn("a read", key, uint32(number), last)
	}
	return err
}

// checkTallies expects that all lines are still there that somebody has learned of, that none is there without those before it, and that their
// reminders have come.
func (s *sim) checkTallies() {
	all := map[string]map[string]string{}
	for _, key := range tallyKeys {
		all[key] = s.lines(key)
		entries := s.entries(key)
		for i := range uint32(len(all[key])) {
			if all[key][lineKey(i+1)] == "" {
				s.Errorf("%s has %d lines, but not line %d", key, len(all[key]), i+1)
			}
			if isRemembered(i+1) && entries["reminded of "+lineKey(i+1)] == "" {
				s.Errorf("%s was not reminded of line %d", key, i+1)
			}
		}
	}
	for x := range s.learned.Range {
		if line := x.(simLine); all[line.key][lineKey(line.number)] != line.name {
			s.Errorf("%s lost %q, its line %d", line.key, line.name, line.number)
		}
	}
}
