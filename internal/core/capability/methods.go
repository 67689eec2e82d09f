package capability

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/builtin"
)

// A Method is a method of an object, with its IDs and names in the schema.
type Method struct {
	capnp.Method
	Handler Handler
}

// A Handler is the code of a method.
type Handler interface {
	// Serve runs the method for call, which is valid until Serve returns.
	Serve(ctx context.Context, call Incoming) error
}

// A HandlerFunc is a function that serves as a Handler.
type HandlerFunc func(context.Context, Incoming) error

// Serve calls f.
func (f HandlerFunc) Serve(ctx context.Context, call Incoming) error { return f(ctx, call) }

// An Incoming is the call that a method serves. It is always an *engine.Incoming, which packages below the engine can't name.
type Incoming interface {
	// Args returns the parameters.
	Args() capnp.Struct
	// AllocResults returns the result struct.
	AllocResults(capnp.ObjectSize) (capnp.Struct, error)
	// Go lets the next call on the object begin.
	Go()
}

// DeclareClass tells graceful stops the class of the named methods. Call it from init.
func DeclareClass(class stop.Class, methods []Method, names ...string) {
	for _, name := range names {
		m := methods[slices.IndexFunc(methods, func(m Method) bool { return m.MethodName == name })]
		builtin.Declare(class, builtin.Method{Interface: m.InterfaceID, Ordinal: m.MethodID})
	}
}

// Limits of a list of methods.
const (
	MaxMethods         = 256 // methods that a narrowed reference allows; beyond: narrowing fails
	MaxMethodNameBytes = 256 // bytes in such a method's qualified name; beyond: narrowing fails
)

// PickMethods returns the methods with the given names, or all if there are no arguments. Each argument is a string or a slice of strings.
// The MethodName of each result includes its interface, as in "Greeter.greet".
//
// PickMethods reports no errors, because its callers are options. It returns methods without an InterfaceID instead, which CheckMethods refuses.
func PickMethods(all []Method, arguments []any) (picked []capnp.Method) {
	var names []string
	for _, x := range arguments {
		switch v := reflect.ValueOf(x); {
		case v.Kind() == reflect.String:
			names = append(names, v.String())
		case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.String:
			for i := range v.Len() {
				names = append(names, v.Index(i).String())
			}
		default:
			names = append(names, fmt.Sprintf("%v, a %[1]T instead of a string", x))
		}
	}
	for _, m := range all {
		if arguments == nil || slices.ContainsFunc(names, func(name string) bool { return isCalled(m, name) }) {
			short := m.InterfaceName[strings.LastIndexByte(m.InterfaceName, ':')+1:]
			picked = append(picked, capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.MethodID, MethodName: short + "." + m.MethodName})
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(all, func(m Method) bool { return isCalled(m, name) }) {
			picked = append(picked, capnp.Method{MethodName: name})
		}
	}
	if len(picked) == 0 { // An empty list would allow everything.
		picked = append(picked, capnp.Method{})
	}
	return picked
}

// isCalled reports whether m has this name in its schema, or in Go.
func isCalled(m Method, name string) bool {
	return name != "" && m.MethodName == strings.ToLower(name[:1])+name[1:]
}

// CheckMethods returns an error if a list of methods is beyond a limit, or PickMethods has found fault with it.
func CheckMethods(all []capnp.Method) error {
	if len(all) > MaxMethods {
		return fmt.Errorf("a list of %d methods: at most %d are allowed", len(all), MaxMethods)
	}
	for _, m := range all {
		switch {
		case len(m.MethodName) > MaxMethodNameBytes:
			return fmt.Errorf("a method name of %d bytes: at most %d are allowed", len(m.MethodName), MaxMethodNameBytes)
		case m.InterfaceID == 0 && m.MethodName == "":
			return errors.New("no method is given to Only: give it a generated function, such as GreeterMethods, of an interface with methods, and no empty list of names")
		case m.InterfaceID == 0:
			return fmt.Errorf("the interface that is given to Only has no method %q", m.MethodName)
		}
	}
	return nil
}
