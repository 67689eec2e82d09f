//go:build linux

package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// Journals in a node's folder. Each line has the name of a link, and a time: see monotonic.
const (
	begunFile   = "begun"   // A method has begun for the link.
	revokedFile = "revoked" // Revoke has returned nil.
)

func (p *party) note(file, link string, at int64) error {
	f, err := os.OpenFile(filepath.Join(p.Folder, file), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = fmt.Fprintln(f, link, at)
	return errors.Join(err, f.Close())
}

// A door is called through saved references, and records when its methods begin.
type door struct {
	roomapi.RoomServer
	party *party
}

func (x *door) Say(ctx context.Context, link string) (uint32, string, error) {
	// A method that lost the processor before this line began earlier. If Revoke has returned since, its context has ended.
	if began := monotonic(); ctx.Err() == nil {
		if err := x.party.note(begunFile, link, began); err != nil {
			return 0, "", err
		}
	}
	time.Sleep(2 * time.Millisecond) // Other calls queue up meanwhile.
	return 0, "", nil
}

// keepRevoking makes one link after another, and revokes each while several callers use it.
func (p *party) keepRevoking(store *saved.Store, stop <-chan struct{}) {
	c := &keyCaller{all: p.keyCalls}
	for i := 0; ; i++ {
		select {
		case <-stop:
			return
		case <-time.After(rand.N(200 * time.Millisecond)):
		}
		if err := p.revokeInUse(store, fmt.Sprint(p.Name, "/", i)); err != nil {
			c.wrong("link %d: %v", i, err)
		}
	}
}

func (p *party) revokeInUse(store *saved.Store, link string) error {
	ctx, cancel := context.WithTimeout(context.Background(), keyPatience)
	defer cancel()
	uri, err := store.SaveKey(ctx, "door", fmt.Sprint(rand.IntN(8)))
	if err != nil {
		return err
	}
	room := saved.Live[roomapi.Room](p.node, uri)
	defer room.Release()
	var holders sync.WaitGroup
	defer holders.Wait()
	for range 6 {
		holders.Go(func() {
			for ctx.Err() == nil {
				if _, _, err := room.Say(ctx, link); errors.Is(err, saved.Gone) {
					return
				} else if err != nil {
					time.Sleep(20 * time.Millisecond)
				}
			}
		})
	}
	time.Sleep(rand.N(150 * time.Millisecond))
	if err := vat.Retry(ctx, func() error { return store.Revoke(ctx, uri) }); err != nil {
		return err
	}
	return p.note(revokedFile, link, monotonic())
}

// checkRevocations reports methods that began after Revoke had returned.
func (c *campaign) checkRevocations() {
	each := func(file string, f func(link string, at int64)) {
		for _, n := range c.nodes {
			text, err := os.ReadFile(filepath.Join(n.Folder, file))
			if !errors.Is(err, os.ErrNotExist) {
				c.must(err)
			}
			for line := range bytes.Lines(text) {
				var link string
				var at int64
				_, err := fmt.Sscan(string(line), &link, &at)
				c.must(err)
				f(link, at)
			}
		}
	}
	revoked, begun, late := map[string]int64{}, 0, 0
	each(revokedFile, func(link string, at int64) { revoked[link] = at })
	each(begunFile, func(link string, at int64) {
		if begun++; revoked[link] != 0 && at > revoked[link] {
			if late++; late <= 5 {
				c.Errorf("a method began %v after the link %s was revoked", time.Duration(at-revoked[link]), link)
			}
		}
	})
	c.Logf("%d links were revoked in use: of their %d methods, %d began too late", len(revoked), begun, late)
	if len(revoked) == 0 || begun == 0 {
		c.Error("no link was used, or none was revoked")
	}
}
