package session

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"reflect"
	"slices"
	"sync/atomic"
	"unsafe"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session/provision"
)

// A fingerprint identifies everything that is reachable from a value, whatever its addresses are. Reflection can't see
// the variables that a function has captured, so search.checkMerges tests that they make no difference.
type fingerprint [sha256.Size]byte

// ignoredFields have no effect on later turns. They would tell apart states that behave alike.
var ignoredFields = map[reflect.Type][]string{
	reflect.TypeFor[Core]():            {"cfg", "turn", "work", "exceeded", "handoffs", "proxied", "tracer"},
	reflect.TypeFor[Session]():         {"callsSent", "callsReceived"},
	reflect.TypeFor[rpc.Exception]():   {"Reason", "Details", "Cause"},
	reflect.TypeFor[graph.Reference](): {"IsRefused"},
	reflect.TypeFor[provision.Table](): {"spare"},
	reflect.TypeFor[outbox]():          {"turn", "committed"},
	reflect.TypeFor[introductions]():   {"spare"},
	reflect.TypeFor[scriptedVat]():     {"plan", "books", "out"},
}

// A fingerprinter encodes values. It numbers pointers in the order in which it finds them.
type fingerprinter struct {
	text      []byte
	numbers   map[typedPointer]int
	postponed []reflect.Value // maps whose keys are pointers, which can be sorted once they have numbers
	fields    map[reflect.Type][]int
}

type typedPointer struct {
	to unsafe.Pointer
	t  reflect.Type // a struct and its first field have the same address
}

func newFingerprinter() *fingerprinter {
	return &fingerprinter{numbers: map[typedPointer]int{}, fields: map[reflect.Type][]int{}}
}

func (f *fingerprinter) of(x any) fingerprint {
	f.text, f.postponed = f.text[:0], f.postponed[:0]
	clear(f.numbers)
	f.encode(reflect.ValueOf(x))
	for i := 0; i < len(f.postponed); i++ {
		f.encodeMap(f.postponed[i])
	}
	return sha256.Sum256(f.text)
}

func (f *fingerprinter) number(n uint64) { f.text = binary.AppendUvarint(f.text, n) }

func (f *fingerprinter) encode(v reflect.Value) {
	switch v.Kind() {
	case reflect.Bool:
		if f.text = append(f.text, 0); v.Bool() {
			f.text[len(f.text)-1] = 1
		}
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		f.number(uint64(v.Int()))
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		f.number(v.Uint())
	case reflect.String:
		f.number(uint64(v.Len()))
		f.text = append(f.text, v.String()...)
	case reflect.Func:
		f.number(uint64(v.Pointer()))
	case reflect.Slice, reflect.Array:
		f.number(uint64(v.Len()))
		for i := range v.Len() {
			f.encode(v.Index(i))
		}
	case reflect.Struct:
		if v.Type() == reflect.TypeFor[Drain]() { // No vat in these worlds stops.
			return
		}
		if v.Type() == reflect.TypeFor[atomic.Pointer[budget.Group]]() {
			f.encode(reflect.ValueOf((*atomic.Pointer[budget.Group])(v.Addr().UnsafePointer()).Load()))
			return
		}
		for _, i := range f.fieldsOf(v.Type()) {
			f.encode(v.Field(i))
		}
	case reflect.Interface:
		if v.IsNil() {
			f.number(0)
			return
		}
		f.number(uint64(reflect.ValueOf(v.Elem().Type()).Pointer()))
		f.encode(v.Elem())
	case reflect.Pointer:
		if v.IsNil() {
			f.number(0)
			return
		}
		p := typedPointer{v.UnsafePointer(), v.Type()}
		n, isKnown := f.numbers[p]
		if f.number(uint64(n + 1)); !isKnown {
			f.numbers[p] = len(f.numbers) + 1
			f.encode(v.Elem())
		}
	case reflect.Map:
		f.number(uint64(v.Len()))
		switch key := v.Type().Key().Kind(); {
		case v.Len() == 0:
		case key == reflect.Pointer, key == reflect.Interface:
			f.postponed = append(f.postponed, v)
		default:
			f.encodeMap(v)
		}
	default:
		panic("no fingerprint for a " + v.Type().String())
	}
}

func (f *fingerprinter) encodeMap(m reflect.Value) {
	type pair struct {
		key   []byte
		value reflect.Value
	}
	pairs, start := make([]pair, 0, m.Len()), len(f.text)
	for i := m.MapRange(); i.Next(); {
		f.encode(i.Key())
		pairs, f.text = append(pairs, pair{bytes.Clone(f.text[start:]), i.Value()}), f.text[:start]
	}
	slices.SortFunc(pairs, func(a, b pair) int { return bytes.Compare(a.key, b.key) })
	for _, p := range pairs {
		f.text = append(f.text, p.key...)
		f.encode(p.value)
	}
}

func (f *fingerprinter) fieldsOf(t reflect.Type) []int {
	fields, isKnown := f.fields[t]
	if !isKnown {
		for i := range t.NumField() {
			if !slices.Contains(ignoredFields[t], t.Field(i).Name) {
				fields = append(fields, i)
			}
		}
		f.fields[t] = fields
	}
	return fields
}
