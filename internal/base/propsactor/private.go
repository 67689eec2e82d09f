package propsactor

import (
	"reflect"

	"github.com/asynkron/protoactor-go/actor"
)

// protoactor has no API for an actor's mailbox, or for middleware that precedes the program's.
var (
	mailboxField    = findField[actor.ActorProcess, actor.Mailbox]()
	middlewareField = findField[actor.Props, []actor.ReceiverMiddleware]()
	decoratorsField = findField[actor.Props, []actor.ContextDecorator]()
)

func hasKnownLayout() bool {
	return mailboxField != nil && middlewareField != nil && decoratorsField != nil
}

// A field is the index of the private field with the type T in the struct S. It is nil if there is none.
type field[S, T any] []int

func findField[S, T any]() field[S, T] {
	for f := range reflect.TypeFor[S]().Fields() {
		if f.Type == reflect.TypeFor[T]() {
			return f.Index
		}
	}
	return nil
}

func (f field[S, T]) in(s *S) *T {
	return (*T)(reflect.ValueOf(s).Elem().FieldByIndex(f).Addr().UnsafePointer())
}
