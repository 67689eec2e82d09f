//go:build unix

package stored

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	ownertable "github.com/vatwork/vatwork/internal/node/owners"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/tests/stored/noteapi"
)

// TestNodeFiles checks the files of a data directory other than its databases.
func TestNodeFiles(t *testing.T) {
	forVersions(t, first, func(t *testing.T, v version) {
		s := v.unpack(t, "file")
		s.run(t, s.folder("node"), func(p *program) {
			peer := p.startNode("peer", fixture.DataDir(p.T)) // a new node at the address in the contacts
			p.node = p.startNode("node", p.data)
			p.want(p.node.Vat().ID(), p.get("node id"))
			time.Sleep(5 * time.Second)
			p.want(peer.Member().NameOf(p.node.Vat().ID()), "node")
			p.check(peer.Close())

			expelled := p.node.Member().Expelled()
			if len(expelled) != 1 || expelled[0].Reason != "left the team" || !strings.HasSuffix(string(expelled[0].ID), "abab") {
				p.Errorf("the expulsions are %v", expelled)
			}
			checkOwners(p)
			checkContest(p)
			p.check(errors.Join(p.serve(saved.ServeOptions{}), p.openStore()))
			checkNodesOfLinks(p)
			checkKnownStores(p)
		})
	})
}

func (p *program) serveOnly(kind string) error {
	_, err := saved.Serve(p.ctx, p.node, saved.ServeOptions{}, p.implement(kind))
	return err
}

// checkOwners tries to serve the kinds of the writer's peer. The node's objects.db names the owner of one, and its file "owners" both.
func checkOwners(p *program) {
	for kind, since := range map[string]string{"refused": feeds, "owned": owners} {
		if p.since(since) {
			fixture.WantError(p.T, p.serveOnly(kind), p.get("peer id"))
		}
	}
}

// checkContest serves a kind of which the writer's stray node has objects, too. That still takes an operator's choice.
func checkContest(p *program) {
	if p.since(structIDs) {
		service, err := saved.Serve(p.ctx, p.node, saved.ServeOptions{}, p.implement("contested"))
		p.check(err)
		_, err = p.at("contested", "a").Read(p.ctx)
		fixture.WantError(p.T, err, "has two stores")
		_, _, err = ownertable.Of(p.node.Vat()).Forget(p.ctx, "contested")
		p.check(err)
		time.Sleep(2 * time.Second)
		p.wantLines(p.at("contested", "a"), "at the node")
		p.check(service.Close())
	}
}

// checkNodesOfLinks dials with nothing but a link.
func checkNodesOfLinks(p *program) {
	for link, since := range map[string]string{"with node": first, "plain": feeds, "plain grant": grants} {
		if p.since(since) {
			_, client, err := saved.Dial[noteapi.Note](p.ctx, p.get(link))
			if err != nil {
				p.Fatalf("%s: %v", link, err)
			}
			p.check(client.Close())
		}
	}
}

// checkKnownStores erases an object. That has to wait until an operator retires the store of the writer's peer.
func checkKnownStores(p *program) {
	if p.since(knownStores) {
		time.Sleep(11 * time.Minute)
		err := saved.Erase(p.ctx, p.node, "note", "plain")
		command := regexp.MustCompile(`forget-owner (\S+)"`).FindStringSubmatch(fmt.Sprint(err))
		if !exc.IsType(err, exc.Disconnected) || command == nil {
			p.Fatalf("got %v, want an error about the missing store", err)
		}
		_, _, err = ownertable.Of(p.node.Vat()).Forget(p.ctx, command[1])
		p.check(err)
	}
	if p.since(objects) {
		p.check(saved.Erase(p.ctx, p.node, "note", "plain"))
		p.wantGone("by key")
		p.wantLines(p.at("note", "plain"))
	}
}

// TestSharedMarks starts the node that has used PostgreSQL without it.
func TestSharedMarks(t *testing.T) {
	forVersions(t, sharedMarks, func(t *testing.T, v version) {
		s := v.unpack(t, "postgres")
		fixture.Check(t, os.Chmod(s.path("node"), 0o700))
		s.run(t, s.folder("node"), func(p *program) {
			p.node = p.startNode("node", p.data)
			fixture.WantError(p.T, p.serve(saved.ServeOptions{}), "note.shared")
			fixture.WantError(p.T, p.openStore(), "saved.db.shared")
		})
	})
}

// TestForeignFiles starts with a program's own files under names that a later version has begun to use.
func TestForeignFiles(t *testing.T) {
	s := version{commit: first}.unpack(t, "file")
	names := []string{"node/owners", "node/known-stores"}
	for _, name := range names {
		fixture.WriteFile(t, s.path(name), "the program's")
	}
	s.run(t, s.folder("node"), func(p *program) {
		p.start()
		p.wantLines(p.restore("plain"), "saved", "updated")
		p.stop()
		for _, name := range names {
			p.want(string(p.read(name)), "the program's")
		}
	})
}

// TestMovedFile gives objects.db to a new node, after a third one has served one of its kinds. A file that names its last node is refused
// then. Older ones can't tell whether they come from that third node.
func TestMovedFile(t *testing.T) {
	forVersions(t, objects, func(t *testing.T, v version) {
		if v.after(owners) {
			longtests.Extra(t)
		}
		s := v.unpack(t, "file")
		s.run(t, s.folder("new"), func(p *program) {
			next := p.startNode("node", p.data)
			p.node = p.startNode("third", p.path("third"), next.Member().GossipAddr())
			p.check(p.serveOnly("note"))
			time.Sleep(5 * time.Second)
			p.check(p.node.Close())

			p.check(os.Rename(p.path("node/objects.db"), p.path("new/objects.db")))
			p.node = next
			if err := p.serve(saved.ServeOptions{}); p.since(owners) {
				fixture.WantError(p.T, err, "has taken over the kind")
			} else {
				p.check(err)
				p.wantLines(p.at("note", "plain"), "first", "second")
			}
		})
	})
}

// TestFirstSweep looks at the data before the background work has come to it, and right after.
func TestFirstSweep(t *testing.T) {
	forVersions(t, objects, func(t *testing.T, v version) {
		if v.commit != objects && v.commit != grants {
			longtests.Extra(t)
		}
		s := v.unpack(t, "file")
		s.run(t, s.folder("node"), func(p *program) {
			p.node = p.startNode("node", p.data)
			p.check(p.serve(saved.ServeOptions{Idle: 100 * time.Millisecond, EventAge: time.Second}))
			p.wantLines(p.at("note", "half removed"))
			p.wantList(p.entries("half removed"))
			if p.since(grants) { // Without its expiry mark, the node would wait for EventAge before it deletes any event.
				time.Sleep(200 * time.Millisecond)
				p.wantList(p.events("feed", "a", p.get("key cursor")), "missed")
			}
		})
	})
}
