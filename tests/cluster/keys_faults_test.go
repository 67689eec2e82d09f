//go:build linux

package cluster

import (
	"errors"
	"math/rand/v2"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/pg"
)

// A fault happens to a server, and is over when its function returns.
type fault struct {
	name string
	run  func(c *campaign, s *keyServer, length time.Duration) error
}

var processFaults = []fault{
	{"kill", func(c *campaign, s *keyServer, length time.Duration) error {
		c.mu.Lock()
		c.kills = append(c.kills, kill{s.Name, time.Now()})
		c.mu.Unlock()
		s.kill()
		time.Sleep(3*time.Second + length/4) // The other nodes have its objects by then.
		return s.begin()
	}},
	{"crash", func(_ *campaign, s *keyServer, _ time.Duration) error { s.kill(); return s.begin() }},
	{"restart", func(_ *campaign, s *keyServer, _ time.Duration) error { return errors.Join(s.stop(), s.begin()) }},
	{"stall", func(_ *campaign, s *keyServer, length time.Duration) error {
		err := s.cmd.Process.Signal(syscall.SIGSTOP)
		time.Sleep(length)
		return errors.Join(err, s.cmd.Process.Signal(syscall.SIGCONT))
	}},
}

// databaseFaults keep a server from using the database.
var databaseFaults = []fault{
	{"no database", func(_ *campaign, s *keyServer, length time.Duration) error {
		s.proxy.Cut(true)
		time.Sleep(length)
		s.proxy.Cut(false)
		return nil
	}},
	{"slow database", func(_ *campaign, s *keyServer, length time.Duration) error {
		release := s.holdStatements()
		time.Sleep(length)
		release()
		return nil
	}},
	{"late answer", aWrite(func(_ *keyServer, r *pg.Request) {
		r.Run()
		time.Sleep(rand.N(3 * time.Second))
	})},
	{"no answer", aWrite(func(_ *keyServer, r *pg.Request) {
		r.Run()
		time.Sleep(10 * time.Second) // The server gives up by then.
		r.Break()
	})},
	{"lost write", aWrite(func(s *keyServer, r *pg.Request) {
		s.outage()
		r.Break()
	})},
	{"lost connection", aWrite(func(s *keyServer, r *pg.Request) {
		s.outage()
		r.Break()
		r.Run()
	})},
}

// writeFaults break connections when a write is on disk and nobody knows, or when it will be there later.
var writeFaults = []fault{
	{"lost answer", aWrite(func(s *keyServer, r *pg.Request) {
		r.Run()
		s.outage()
		r.Break()
	})},
	{"late write", aWrite(func(s *keyServer, r *pg.Request) {
		if err := os.WriteFile(s.busy, nil, 0o644); err != nil {
			panic(err)
		}
		time.AfterFunc(300*time.Millisecond, func() { // By then, some writes pause.
			os.Remove(s.busy)
			s.proxy.Cut(false)
		})
		r.Run()
	})},
}

// aWrite returns a fault that calls f for the next write of a server.
func aWrite(f func(*keyServer, *pg.Request)) func(*campaign, *keyServer, time.Duration) error {
	return func(_ *campaign, s *keyServer, length time.Duration) error {
		var isFound atomic.Bool
		over := make(chan struct{})
		s.proxy.Handle(func(r *pg.Request) {
			if r.IsWrite() && isFound.CompareAndSwap(false, true) {
				f(s, r)
				close(over)
			}
		})
		defer s.proxy.Handle(nil)
		select {
		case <-over:
		case <-time.After(10 * time.Second): // It may have no objects.
		}
		return nil
	}
}

// outage cuts the server off from the database for up to 1.3 seconds, and often for much less. It doesn't wait for the end.
func (s *keyServer) outage() {
	s.proxy.Cut(true)
	time.AfterFunc(rand.N(10*time.Millisecond<<rand.IntN(8)), func() { s.proxy.Cut(false) })
}

// holdStatements holds back what the server sends to the database, until the returned function is called.
func (s *keyServer) holdStatements() (release func()) {
	over := make(chan struct{})
	s.proxy.Handle(func(*pg.Request) { <-over })
	return func() {
		s.proxy.Handle(nil)
		close(over)
	}
}

// busyDisk makes the database pause in the middle of a write, if there is a file with the name of the server that writes.
const busyDisk = `
	CREATE FUNCTION pause() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF (pg_stat_file(current_setting('application_name'), true)).size IS NOT NULL THEN PERFORM pg_sleep(1 + 2 * random()); END IF;
		RETURN CASE TG_OP WHEN 'DELETE' THEN OLD ELSE NEW END;
	END $$;
	CREATE TRIGGER pause BEFORE INSERT OR DELETE ON vatwork_entries FOR EACH ROW EXECUTE FUNCTION pause()`

var networkFaults = []fault{
	{"no network", func(c *campaign, s *keyServer, length time.Duration) error {
		err := c.network.plug(s.host, false)
		time.Sleep(length)
		return errors.Join(err, c.network.plug(s.host, true))
	}},
	{cutOffFault, func(c *campaign, s *keyServer, length time.Duration) error { // The other nodes take its objects over.
		err := c.network.plug(s.host, false)
		time.Sleep(10*time.Second + 5*length) // It can outlast cutOffBound.
		return errors.Join(err, c.network.plug(s.host, true))
	}},
	{"nothing connected", func(c *campaign, s *keyServer, length time.Duration) error {
		release := s.holdStatements()
		err := c.network.plug(s.host, false)
		time.Sleep(length)
		release()
		return errors.Join(err, c.network.plug(s.host, true))
	}},
}

// commonFaults happen to all servers.
var commonFaults = []fault{
	{"database restart", func(c *campaign, _ *keyServer, length time.Duration) error {
		c.database.Stop()
		time.Sleep(length / 4)
		return c.database.Start()
	}},
	{"database crash", func(c *campaign, _ *keyServer, length time.Duration) error {
		err := c.database.Crash()
		time.Sleep(length / 4)
		return errors.Join(err, c.database.Start())
	}},
	{"sleep", sleep},
}

var split = fault{"split", func(c *campaign, _ *keyServer, length time.Duration) error {
	err := c.network.split(true)
	time.Sleep(length)
	return errors.Join(err, c.network.split(false))
}}

// begin starts a server again, and again if the database cannot be used.
func (s *keyServer) begin() error {
	for began := time.Now(); ; {
		err := s.start()
		if err == nil {
			if _, err = s.ask(s.serve()); err == nil {
				return nil
			}
		}
		if s.kill(); time.Since(began) > time.Minute {
			return err
		}
	}
}

// serve returns the order to serve objects by key.
func (s *keyServer) serve() order {
	return order{Serve: s.proxy.Address() + " application_name=" + s.Name}
}
