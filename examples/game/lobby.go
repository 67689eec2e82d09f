package main

import (
	"context"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/vat"
)

// A lobby places matches on the arenas in turn. Players get a match from the lobby, and then call its node directly.
type lobby struct {
	self    vat.Actor
	node    *vatwork.Node
	matches map[string]gameapi.Match
	opened  int
}

func (l *lobby) Match(ctx context.Context, name string) (gameapi.Match, error) {
	if m, isOpen := l.matches[name]; isOpen {
		return m, nil
	}
	arenas, err := vatwork.Members[gameapi.Arena](ctx, l.node, "arena")
	if len(arenas) == 0 { // A partial list comes with an error, but will do.
		return gameapi.Match{}, err
	}
	m := arenas[l.opened%len(arenas)].Object.Open(ctx, name)
	if err := m.Resolve(ctx); err != nil {
		return m, err
	}
	l.opened++
	l.matches[name] = m
	_, err = vat.Monitor(l.self, m, func(context.Context, error) { delete(l.matches, name) })
	return m, err
}
