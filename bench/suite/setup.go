package suite

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os/exec"

	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/internal/subprocess"
)

// A setUpError is the value of a panic that ends the set-up of a bench. A set-up is like a test: its first error ends it, and the
// run closes whatever it has started.
type setUpError struct{ error }

// check ends the set-up, unless err is nil. Only the goroutine of the set-up may call it, and not the operation of a subject.
func check(err error) {
	if err != nil {
		panic(setUpError{err})
	}
}

// must returns v. It ends the set-up like check.
func must[T any](v T, err error) T {
	check(err)
	return v
}

// try runs a set-up, and returns the error that has ended it.
func try(setUp func()) (err error) {
	defer func() {
		switch reason := recover().(type) {
		case nil:
		case setUpError:
			err = reason.error
		default:
			panic(reason)
		}
	}()
	setUp()
	return nil
}

// keep returns c, and closes it at the end of the run.
func keep[C io.Closer](s *benchRun, c C) C {
	s.atEnd(c.Close)
	return c
}

// start starts a program that is a peer.
func (s *benchRun) start(program string, args ...string) *process {
	return keep(s, must(startProcess(exec.Command(program, args...))))
}

// peer starts a peer: in this process if processes is 1, otherwise in its own.
func (s *benchRun) peer(r role, processes int) *process {
	if processes == 1 {
		server := must(r.serve())
		s.atEnd(server.Close)
		return &process{addr: server.Addr}
	}
	return keep(s, must(startProcess(subprocess.Again(peerCommand, string(must(json.Marshal(r)))))))
}

// A connection is a caller with its peer. As a subject it makes small calls.
type connection struct {
	subject
	systems.Caller
	peer *process
}

// connect starts a peer and connects to it.
func (s *benchRun) connect(ctx context.Context, r role, processes int) connection {
	return s.connectTo(ctx, r, s.peer(r, processes), processes)
}

// connectTo connects to a peer as to one with the given role.
func (s *benchRun) connectTo(ctx context.Context, r role, p *process, processes int) connection {
	c := keep(s, must(systems.All[r.System].Dial(ctx, r.Transport, p.addr)))
	row := Row{System: r.System, Transport: string(r.Transport), Processes: processes}
	return connection{subject{row: row, usage: usageOf(p), op: smallCall(c)}, c, p}
}

// usageOf returns a function that adds up the usage of this process and of peers.
func usageOf(peers ...*process) func() (usage, error) {
	return func() (usage, error) {
		sum, err := ownUsage()
		for _, p := range peers {
			u, e := p.usage()
			sum, err = sum.plus(u), errors.Join(err, e)
		}
		return sum, err
	}
}

// add adds a subject, if Config.Only selects it.
func (s *benchRun) add(x subject) {
	x.row.Bench = s.bench
	if s.selects(x.row) {
		s.subjects = append(s.subjects, &x)
	}
}

// addCallers adds a subject for each number of callers.
func (s *benchRun) addCallers(x subject, callers ...int) {
	for _, n := range callers {
		x.callers, x.row.Mode = n, mode(n)
		s.add(x)
	}
}

// addFloor adds one exchange over raw connections for each of the cases.
func (s *benchRun) addFloor(ctx context.Context, processes int, cases ...string) {
	c := s.connect(ctx, overTCP(systems.Raw), processes)
	for _, what := range cases {
		s.addCallers(c.doing(what, c.op), 1, 64)
	}
}

func (s *benchRun) selects(r Row) bool {
	return s.cfg.Only == nil || s.cfg.Only.MatchString(r.What()+" "+r.System)
}
