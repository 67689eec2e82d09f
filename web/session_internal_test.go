package web

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/vat/ref"
)

// TestGuard panics in what waits for a result. That ends the session of the page, and not the program.
func TestGuard(t *testing.T) {
	s := newSession(t.Context(), Limits{}, newMain(ref.Ref{}, nil))
	x := newResult()
	s.await(x.result, func() { panic("a bug") })
	s.finish(x, undefined, nil)
	if err := context.Cause(s.ctx); err == nil || !strings.Contains(err.Error(), "panic: a bug") {
		t.Errorf("the session ended with %v, want the panic", err)
	}
	s.close(context.Cause(s.ctx))
	if told, _ := s.outbox.next(nil, nil); !strings.Contains(string(told), "abort") || strings.Contains(string(told), "goroutine") {
		t.Errorf("the page is told %s, want an abort without the stack", told)
	}
}

// TestLateResult ends a connection before a call returns an object, while an expression still waits for the result. Then nobody holds the object.
func TestLateResult(t *testing.T) {
	for _, messages := range []string{"pull", "stream"} {
		t.Run(messages, func(t *testing.T) {
			s := newSession(t.Context(), Limits{}, newMain(ref.Ref{}, nil))
			x, object, answer := newResult(), newObject(ref.New(nil, nil), nil), &document{}
			answer.AppendRef(object)
			x.holdLocked() // for the expression
			if err := s.add(x, messages == "stream"); err != nil {
				t.Fatal(err)
			}
			if messages == "pull" {
				if err := s.handle([]byte(`["pull",1]`)); err != nil {
					t.Fatal(err)
				}
			}
			s.close(nil)
			s.finish(x, value{In: answer}, nil)
			if object.holds != 1 {
				t.Errorf("%d hold the object while the expression needs it, want 1", object.holds)
			}
			s.drop(x)
			if object.holds != 0 {
				t.Errorf("%d hold the object at the end, want 0", object.holds)
			}
		})
	}
}

// TestNearlyFullTable keeps as many results as a page may, and then sends more expressions. Few of them search the table.
func TestNearlyFullTable(t *testing.T) {
	s := newSession(t.Context(), Limits{References: 1600}, newMain(ref.Ref{}, nil))
	searches := 0
	for id := 1; id < 3200; id++ {
		before := s.lastEvicted
		err := s.handle([]byte(`["push",0]`))
		if id < 1599 {
			err = errors.Join(err, s.handle(fmt.Appendf(nil, `["pull",%d]`, id)))
		}
		if err != nil {
			t.Fatalf("expression %d: %v", id, err)
		}
		if s.lastEvicted != before {
			searches++
		}
	}
	if searches > 20 {
		t.Errorf("1,600 expressions searched the table %d times", searches)
	}
}
