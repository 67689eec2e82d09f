package saved

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/printing"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A slowDatabase lets each write wait for its outcome, until outcomes is closed. A write with an error changes nothing.
type slowDatabase struct {
	Database
	outcomes chan error
	writes   atomic.Int32
}

func (d *slowDatabase) Set(ctx context.Context, entries ...Entry) error {
	d.writes.Add(1)
	if err := <-d.outcomes; err != nil {
		return err
	}
	return d.Database.Set(ctx, entries...)
}

// A hastyRoom counts with StartWrite, and ignores its errors.
type hastyRoom struct {
	chat.Recipe
	ran chan<- struct{}
}

func (x *hastyRoom) Say(ctx context.Context, text string) (uint32, error) {
	x.Said++
	value := []byte(text)
	_ = StartWrite(ctx, Recipe(x.Recipe), Entries(Entry{Key: "last", Value: value}))
	clear(value)
	x.ran <- struct{}{}
	return x.Said, nil
}

func (x *hastyRoom) Read(ctx context.Context) (string, []string, error) {
	last, err := Get(ctx, "last")
	return string(last), nil, err
}

func serveHasty(t *testing.T) (room chat.Room, db *slowDatabase, ran chan struct{}) {
	db, ran = &slowDatabase{Database: open(t, t.TempDir()+"/objects.db"), outcomes: make(chan error)}, make(chan struct{}, 100)
	node := start(t, configure(t, "one"))
	_, err := Serve(t.Context(), node, ServeOptions{Shared: &home.SoleOwner{Database: db}},
		KindOf("room", chat.RoomMethods, func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) { return &hastyRoom{r, ran}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	return At[chat.Room](node, "room", "plans"), db, ran
}

// sayTogether makes ten calls, and returns when all methods have run. wait returns their errors.
func sayTogether(t *testing.T, room chat.Room, ran <-chan struct{}) (wait func() []error) {
	var calls sync.WaitGroup
	errs := make([]error, 10)
	for i := range errs {
		calls.Go(func() { _, errs[i] = room.Say(t.Context(), "hello") })
		<-ran
	}
	return func() []error {
		calls.Wait()
		return errs
	}
}

// TestStartWrite runs methods while the first write waits for the disk. All others share the second one.
func TestStartWrite(t *testing.T) {
	room, db, ran := serveHasty(t)
	wait := sayTogether(t, room, ran)
	close(db.outcomes)
	if err := errors.Join(wait()...); err != nil || db.writes.Load() > 2 {
		t.Errorf("ten calls took %d writes, want 2 at most: %v", db.writes.Load(), err)
	}
	if last, _, err := room.Read(t.Context()); last != "hello" || err != nil {
		t.Errorf("Read() = %q, %v, want the value as it was when the write started", last, err)
	}
}

// TestStartWriteFails lets the first write fail. Later ones were computed from it, and must not reach the disk.
func TestStartWriteFails(t *testing.T) {
	room, db, ran := serveHasty(t)
	wait := sayTogether(t, room, ran)
	db.outcomes <- errors.New("the connection is broken")
	close(db.outcomes)
	for i, err := range wait() {
		if !exc.IsType(err, exc.Disconnected) {
			t.Errorf("call %d = %v, want disconnected", i, err)
		}
	}
	if n, err := room.Say(t.Context(), "again"); n != 1 || err != nil {
		t.Errorf("Say() = %d, %v, want 1", n, err)
	}
}

// TestStartWriteRefused starts a write that is too large. Its caller learns why, the object forgets the change, and earlier calls succeed.
func TestStartWriteRefused(t *testing.T) {
	room, db, ran := serveHasty(t)
	wait := sayTogether(t, room, ran)
	go close(db.outcomes)
	_, err := room.Say(t.Context(), strings.Repeat("x", MaxEntryBytes+1))
	if wantError(t, err, "a value of at most"); exc.IsType(err, exc.Disconnected) {
		t.Errorf("%v makes the caller try again", err)
	}
	if err := errors.Join(wait()...); err != nil {
		t.Error(err)
	}
	if n, err := room.Say(t.Context(), "again"); n != 11 || err != nil {
		t.Errorf("Say() = %d, %v, want 11", n, err)
	}
}

// A hastyPrinter starts a write in each method, and then tells ran.
type hastyPrinter struct {
	printing.PrinterServer
	ran chan<- string
}

func (x hastyPrinter) Add(ctx context.Context, page printing.Page) error {
	defer func() { x.ran <- page.Text }()
	return StartWrite(ctx, Entries(Entry{Key: "page", Value: []byte(page.Text)}))
}

func (x hastyPrinter) Print(ctx context.Context, text string) (printing.Job, uint32, error) {
	_ = x.Add(ctx, printing.Page{Text: text})
	job := printing.NewJob(nil)
	x.ran <- fmt.Sprint("early: ", vat.ReturnEarly(ctx, job) == nil)
	return job, 0, nil
}

// TestStartWriteHoldsBack lets writes fail. The next call in a stream does not run, and no reference is returned early.
func TestStartWriteHoldsBack(t *testing.T) {
	db, ran := &slowDatabase{Database: open(t, t.TempDir()+"/objects.db"), outcomes: make(chan error)}, make(chan string, 10)
	methods := func(all []ref.Method, x hastyPrinter) []ref.Method {
		return printing.PagesMethods(printing.PrinterMethods(all, x), x)
	}
	ctx, node := t.Context(), start(t, configure(t, "one"))
	_, err := Serve(ctx, node, ServeOptions{Shared: &home.SoleOwner{Database: db}},
		KindOf("printer", methods, func(context.Context, chat.Recipe) (hastyPrinter, error) { return hastyPrinter{ran: ran}, nil }))
	if err != nil {
		t.Fatal(err)
	}
	defer close(db.outcomes)
	fail := func() {
		<-ran
		time.Sleep(50 * time.Millisecond) // What is not held back goes on meanwhile.
		db.outcomes <- errors.New("the connection is broken")
	}
	pages := At[printing.Pages](node, "printer", "a")
	if err := errors.Join(pages.Add(ctx, printing.Page{Text: "one"}), pages.Add(ctx, printing.Page{Text: "two"})); err != nil {
		t.Fatal(err)
	}
	fail()
	if err := pages.WaitStreaming(ctx); !exc.IsType(err, exc.Disconnected) || len(ran) > 0 {
		t.Fatalf("the stream ends with %v, and %d more calls have run", err, len(ran))
	}
	_, wait := At[printing.Printer](node, "printer", "b").Print(ctx, "three")
	fail()
	_, err = wait()
	if early := <-ran; !exc.IsType(err, exc.Disconnected) || early != "early: false" {
		t.Errorf("Print() = %v, %s", err, early)
	}
}

// TestServeTwice calls Serve for a node that serves objects already. The first service goes on, and another one can follow it.
func TestServeTwice(t *testing.T) {
	node := start(t, configure(t, "one"))
	serve := func(kind string) (*Service, error) {
		db := open(t, t.TempDir()+"/objects.db")
		t.Cleanup(func() { _ = db.Close() }) // The service may have closed it.
		return Serve(t.Context(), node, ServeOptions{Shared: &home.SoleOwner{Database: db}}, KindOf(kind, chat.RoomMethods, openKeyedRoom))
	}
	for _, kind := range []string{"room", "hall"} {
		first, err := serve(kind)
		if err != nil {
			t.Fatal(err)
		}
		for _, other := range []string{kind, "other"} {
			_, err := serve(other)
			wantError(t, err, "one call of Serve")
		}
		if t.Failed() {
			return
		}
		if _, err := At[chat.Room](node, kind, "plans").Say(t.Context(), "hello"); err != nil {
			t.Error(err)
		}
		if err := first.Close(); err != nil {
			t.Error(err)
		}
	}
}
