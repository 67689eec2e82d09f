package vat_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/vatwork/vatwork/vat"
)

// An uplink holds its lines back while it is offline.
type uplink struct {
	send  func(line string) error // the current behavior
	stash []string
}

func newUplink(context.Context, vat.Actor) (*uplink, error) {
	u := new(uplink)
	u.send = u.sendOffline
	return u, nil
}

func (u *uplink) sendOffline(line string) error {
	if len(u.stash) == 100 { // The mailbox's limit doesn't cover the stash.
		return errors.New("too many lines are waiting")
	}
	u.stash = append(u.stash, line)
	return nil
}

func (u *uplink) sendOnline(line string) error {
	_, err := fmt.Println("sent", line)
	return err
}

// Connect changes the behavior, and handles the stashed lines before any that are still in the mailbox.
func (u *uplink) Connect(context.Context) (err error) {
	fmt.Println("connected")
	stash := u.stash
	u.send, u.stash = u.sendOnline, nil
	for _, line := range stash {
		err = errors.Join(err, u.send(line))
	}
	return err
}

// Akka's become is a field that holds a function, and its stash is a slice, which a restart loses. An actor that only waits for
// its initialization needs neither: calls stay in the mailbox until the constructor returns.
func Example_stashAndBecome() {
	v, err := vat.New(vat.Config{})
	if err != nil {
		log.Fatal(err)
	}
	defer v.Close()
	link, err := vat.SpawnPrivate(v, newUplink)
	if err != nil {
		log.Fatal(err)
	}

	ctx := context.Background()
	send := func(line string) error {
		return vat.Tell(ctx, link, func(u *uplink, _ context.Context) error { return u.send(line) })
	}
	if err := errors.Join(send("one"), send("two"), vat.Tell(ctx, link, (*uplink).Connect), send("three")); err != nil {
		log.Fatal(err)
	}
	stashed, err := vat.Ask(ctx, link, func(u *uplink, _ context.Context) (int, error) { return len(u.stash), nil })
	fmt.Println(stashed, "stashed", err)
	// Output:
	// connected
	// sent one
	// sent two
	// sent three
	// 0 stashed <nil>
}
