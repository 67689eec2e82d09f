package topic

import (
	"reflect"

	"github.com/vatwork/vatwork/vat/ref"
)

// sizeOf estimates the memory that a topic's value refers to: its strings, slices and maps. A pointer or map in a field
// may lead to state that other goroutines change, so sizeOf looks into it only if it is a struct of generated code.
func sizeOf[T any](value T) int {
	switch v := any(&value).(type) {
	case *[]byte:
		return len(*v)
	case *string:
		return len(*v)
	}
	if isFlat(reflect.TypeFor[T]()) {
		return 0
	}
	return sizeBehind(reflect.ValueOf(value), 0, false)
}

const maxSizeDepth = 16 // levels of a Topic's value that count toward its size; beyond: deeper ones are ignored

var generatedStruct = reflect.TypeFor[ref.Struct]()

// sizeBehind returns the bytes that v refers to, apart from its own.
func sizeBehind(v reflect.Value, depth int, isInStruct bool) (n int) {
	if depth++; depth > maxSizeDepth {
		return 0
	}
	switch v.Kind() {
	case reflect.String:
		return v.Len()
	case reflect.Slice:
		n = v.Len() * int(v.Type().Elem().Size())
		fallthrough
	case reflect.Array:
		if !isFlat(v.Type().Elem()) {
			for i := range v.Len() {
				n += sizeBehind(v.Index(i), depth, isInStruct)
			}
		}
	case reflect.Struct:
		for i := range v.NumField() {
			n += sizeBehind(v.Field(i), depth, true)
		}
	case reflect.Interface:
		return sizeBehind(v.Elem(), depth, isInStruct)
	case reflect.Pointer:
		if !v.IsNil() && (!isInStruct || v.Type().Implements(generatedStruct)) {
			return int(v.Type().Elem().Size()) + sizeBehind(v.Elem(), depth, isInStruct)
		}
	case reflect.Map:
		if !isInStruct {
			n = v.Len() * int(v.Type().Key().Size()+v.Type().Elem().Size())
			for key, element := range v.Seq2() {
				n += sizeBehind(key, depth, false) + sizeBehind(element, depth, false)
			}
		}
	}
	return n
}

// isFlat reports whether t is a boolean or a number.
func isFlat(t reflect.Type) bool { return t.Kind() <= reflect.Complex128 }
