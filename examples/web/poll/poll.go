package main

import (
	"context"
	"errors"
	"slices"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

//go:generate go run github.com/vatwork/vatwork/cmd/vatgen -ts poll.capnp

const votesPerVoter = 10

var (
	polls  = saved.Declare[Poll, Tally]("poll")
	voters = saved.CollectionOf(polls, "voters", func(voter Count) saved.IndexKey { return saved.IndexKey{voter.Name} })
)

// A poll is a durable object, whose state is its tally.
type poll struct {
	Tally
	tallies vat.Topic[Tally]
}

func openPoll(_ context.Context, t Tally) (PollServer, error) {
	if len(t.Choices) == 0 {
		t.Choices = []Count{{Name: "Pizza"}, {Name: "Ramen"}, {Name: "Tacos"}}
	}
	p := &poll{Tally: t, tallies: vat.Topic[Tally]{Keep: 1}}
	p.publish()
	return p, nil
}

// Invite returns a link for a voter. It replaces that voter's earlier link.
func (p *poll) Invite(ctx context.Context, voter string) (string, error) {
	link, grant := saved.Grant(ctx, voter, saved.Only(BallotMethods))
	return link, saved.StartWrite(ctx, grant)
}

// Vote isn't idempotent, so callers retry it with a key.
func (p *poll) Vote(ctx context.Context, choice uint32) (votesLeft uint32, _ error) {
	name := saved.GrantName(ctx)
	if name == "" {
		return 0, errors.New("voting needs a voter's link")
	}
	voter, _, err := voters.Get(ctx, name)
	switch {
	case err != nil:
		return 0, err
	case p.IsFinal:
		return 0, errors.New("the poll has finished")
	case voter.Votes >= votesPerVoter:
		return 0, errors.New("you have no votes left")
	case choice >= uint32(len(p.Choices)):
		return 0, errors.New("there is no such choice")
	}
	voter = Count{Name: name, Votes: voter.Votes + 1}
	p.Choices[choice].Votes++
	return votesPerVoter - voter.Votes, p.save(ctx, voters.Put(voter))
}

// Watch shows the newest tally until the poll has finished.
func (p *poll) Watch(ctx context.Context, screen Screen) error {
	return p.tallies.SubscribeLatest(ctx, screen.Show)
}

// Finish makes the tally final.
func (p *poll) Finish(ctx context.Context) error {
	p.IsFinal = true
	return p.save(ctx)
}

// save writes the tally with other changes. Subscribers get it once the write has committed.
func (p *poll) save(ctx context.Context, changes ...saved.Change) error {
	if err := saved.StartWrite(ctx, append(changes, saved.Recipe(p.Tally))...); err != nil {
		return err
	}
	p.publish()
	return nil
}

func (p *poll) publish() {
	p.tallies.Publish(Tally{Choices: slices.Clone(p.Choices), IsFinal: p.IsFinal}) // Later votes must not change the value.
	if p.IsFinal {
		p.tallies.Close(nil)
	}
}
