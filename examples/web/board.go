package main

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/vatwork/vatwork/examples/web/boardapi"
	"github.com/vatwork/vatwork/vat"
)

const (
	maxLines = 100_000
	maxNews  = 1000 // lines in one call
)

// A board is a drawing, with its visitors.
type board struct {
	mu      sync.Mutex
	lines   []boardapi.Line
	erased  int // how often
	people  []*pen
	changed chan struct{} // is closed by the next change
}

// Join adds a visitor. The page holds the returned pen, and the visitor leaves when the page releases it or disconnects.
func (b *board) Join(ctx context.Context, visitor boardapi.Person, viewer boardapi.Viewer) (boardapi.Pen, error) {
	if len(visitor.Name) > 100 {
		return boardapi.Pen{}, errors.New("the name is too long")
	}
	visit, leave := context.WithCancel(context.Background())
	p := &pen{board: b, visitor: visitor, leave: leave}
	b.change(func() { b.people = append(b.people, p) })
	go b.show(visit, viewer)
	return vat.Give(ctx, boardapi.NewPen(p)), nil
}

// show tells a viewer what is new until ctx ends. A slow viewer gets more news at once, and delays nobody.
func (b *board) show(ctx context.Context, viewer boardapi.Viewer) {
	seen, erased := 0, -1
	for ctx.Err() == nil {
		b.mu.Lock()
		news := boardapi.News{Erased: erased != b.erased}
		if news.Erased {
			seen, erased = 0, b.erased
		}
		next := min(len(b.lines), seen+maxNews)
		news.Lines = slices.Clone(b.lines[seen:next])
		for _, p := range b.people {
			news.People = append(news.People, p.visitor)
		}
		seen = next
		isAll, changed := seen == len(b.lines), b.changed
		b.mu.Unlock()

		if err := viewer.Show(ctx, news); err != nil {
			return // The page is gone, or will join again.
		}
		if isAll {
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// change changes the board, and lets all viewers know.
func (b *board) change(f func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	f()
	close(b.changed)
	b.changed = make(chan struct{})
}

// A pen belongs to a visitor.
type pen struct {
	board   *board
	visitor boardapi.Person
	leave   func()
}

func (p *pen) Draw(_ context.Context, points []uint16) (err error) {
	if len(points) < 4 || len(points) > 1000 || len(points)%2 != 0 {
		return errors.New("a line has 2 to 500 points")
	}
	p.board.change(func() {
		if len(p.board.lines) == maxLines {
			err = errors.New("the board is full: erase it")
			return
		}
		p.board.lines = append(p.board.lines, boardapi.Line{Hue: p.visitor.Hue, Points: points})
	})
	return err
}

func (p *pen) Erase(context.Context) error {
	p.board.change(func() { p.board.lines, p.board.erased = nil, p.board.erased+1 })
	return nil
}

// Shutdown runs when the page has no reference to the pen any more.
func (p *pen) Shutdown() {
	p.leave()
	p.board.change(func() {
		p.board.people = slices.DeleteFunc(p.board.people, func(x *pen) bool { return x == p })
	})
}
