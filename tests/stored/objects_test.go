//go:build unix

package stored

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/tests/stored/noteapi"
)

func (p *program) keys(kind string) (all []string) {
	p.Helper()
	for key, err := range saved.Keys(p.ctx, p.node, kind) {
		p.check(err)
		all = append(all, key)
	}
	return all
}

func checkObjects(p *program) {
	all := p.keys("note")
	for key, want := range map[string]bool{"plain": true, "ä/ b": true, "entries": true, "removed": false, "half removed": false} {
		if slices.Contains(all, key) != want {
			p.Errorf("the keys are %q: want %q among them: %v", all, key, want)
		}
	}
	p.wantLines(p.at("note", "plain"), "first", "second")
	p.wantLines(p.restore("by key"), "first", "second")
	p.wantLines(p.at("note", "ä/ b"), "odd key")
	p.wantLines(p.at("note", "removed"))
}

func (p *program) entries(key string) (all []string) {
	p.Helper()
	p.inside(p.at("note", key), func(ctx context.Context) error {
		for e, err := range saved.Range(ctx, "", "") {
			if err != nil {
				return err
			}
			all = append(all, e.Key+"="+string(e.Value))
		}
		return nil
	})
	return all
}

func checkEntries(p *program) {
	p.wantList(p.entries("entries"), "a=1", "b\xff=2", "empty=")
	p.inside(p.at("note", "entries"), func(ctx context.Context) error { return saved.Write(ctx, saved.Entries(saved.Entry{Key: "a"})) })
	p.wantList(p.entries("entries"), "b\xff=2", "empty=")
}

func checkCollection(p *program) {
	cursor := p.get("collection cursor")
	format := func(lines ...noteapi.Line) (all []string) {
		for _, l := range lines {
			all = append(all, fmt.Sprint(l.Number, " ", l.Text))
		}
		return all
	}
	p.inside(p.at("note", "entries"), func(ctx context.Context) error {
		all, _, listErr := history.List(ctx, saved.Query{})
		p.wantList(format(all...), "-1 x", "2 x", "3 y")
		rest, _, restErr := history.List(ctx, saved.Query{After: cursor})
		p.wantList(format(rest...), "2 x", "3 y")
		line, _, getErr := history.Get(ctx, keyOf("x", -1)...)
		p.wantList(format(line), "-1 x")
		return errors.Join(listErr, restErr, getErr)
	})
}

// checkStructIDs reads an event as another struct, which only data without IDs allows.
func checkStructIDs(p *program) {
	for event, err := range saved.FollowKey(p.ctx, p.node, "feed", "b", "") {
		p.check(err)
		err = event.Read(new(noteapi.State))
		if errors.Is(err, saved.WrongStruct) != p.since(structIDs) {
			p.Errorf("reading a line as a state: %v", err)
		}
		break
	}
}

// checkIndex also covers the versions without indexes, over whose objects the node builds one.
func checkIndex(p *program) {
	find := func(q saved.Query) (rows []string) {
		for row, err := range byTag.Find(p.ctx, p.node, q) {
			p.check(err)
			rows = append(rows, fmt.Sprint(row.Key, row.State.Lines))
		}
		return rows
	}
	p.wantList(find(saved.Query{}), "ada[#a]", "bob[#bb]", "cy[#ccc]")
	p.wantList(find(saved.Query{Equal: keyOf("#bb", 3)}), "bob[#bb]")
	if p.since(outboxes) {
		p.wantList(find(saved.Query{After: p.get("index cursor")}), "bob[#bb]", "cy[#ccc]")
	}
	p.inside(p.at("note", "bob"), saved.Remove)
	p.wantList(find(saved.Query{}), "ada[#a]", "cy[#ccc]")
}

func checkWakes(p *program) {
	if !p.after(lastWithWakes) {
		p.wantLines(p.at("note", "wake"), "wake: alarm")
		p.wantLines(p.at("note", "failed wake"), "wake: retry")
	}
}

func useReminders(p *program) {
	p.wantLines(p.at("note", "reminders"))
	p.inside(p.at("note", "reminders"), func(ctx context.Context) error {
		return saved.Write(ctx, saved.Reminder("canceled after the upgrade", time.Time{}))
	})
	if p.commit == feeds { // Its fixture has the reminders of two objects that the version before it has removed.
		p.wantLines(p.at("note", "rolled back and called"))
	}
}

func checkReminders(p *program) {
	p.wantLines(p.at("note", "reminders"), "first: alarm", "second: alarm")
	due := "retry"
	if p.since(collections) { // Earlier versions don't store the time of the first attempt.
		due = "first attempt"
	}
	p.wantLines(p.at("note", "failed"), "failed: "+due)
	p.wantLines(p.at("note", "recurring"), "recurring: "+due, "recurring: alarm")
	p.wantLines(p.at("note", "moved"), "moved: "+due, "moved: alarm")
	switch p.commit {
	case feeds:
		p.wantLines(p.at("note", "rolled back"))
		p.wantLines(p.at("note", "rolled back and called"))
	case outsiders:
		p.wantLines(p.at("note", "canceled while running"), "canceled while running: retry")
	}
}

// sendMessage adds a message to the stored outbox. The receiver must not take it for one that it has had.
func sendMessage(p *program) {
	to := p.at("note", "receiver")
	p.inside(p.at("note", "sender"), func(ctx context.Context) error {
		return saved.Write(ctx, saved.Send(func(ctx context.Context) error { return to.Receive(ctx, "today") }))
	})
}

func checkMessages(p *program) {
	want := []string{"delivered", "unconfirmed", "running, old token", "keyed, old token", "today, new token"}
	if p.commit == outboxes { // It left hooks to the delivery, and ignored the keys of messages.
		want = []string{"delivered", "unconfirmed", "running, new token", "keyed, new token", "same key, new token", "today, new token"}
	}
	p.wantLines(p.at("note", "receiver"), want...)
	p.wantLines(p.at("note", "neighbor 26"), want[2])
}
