package telemetry

import (
	"context"
	"errors"
	"reflect"
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/api/memberapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/control/benchmark"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/internal/node/owners"
	"github.com/vatwork/vatwork/vat"
)

// IsInternal reports whether a method is for internal calls between nodes and commands. Interceptors of programs do not see
// these calls: an interceptor that requires a tenant would disable the directory of names.
func IsInternal(m capnp.Method) bool { return internalInterfaces[m.InterfaceID] }

// rivalID is the interface Rival of saved/internal/rivals, which this package can't import.
const rivalID = 0x9de03665dfff9ef4

var internalInterfaces = map[uint64]bool{
	vatnet.Serving_TypeID: true, vatnet.Narrowing_TypeID: true, storeapi.WakeMethod.InterfaceID: true, rivalID: true,
}

func init() {
	for _, m := range slices.Concat(control.ControlMethods(nil, nil), control.TracerMethods(nil, nil), control.FileMethods(nil, nil),
		insightapi.InsightMethods(nil, nil), owners.OwnersMethods(nil, nil),
		benchmark.MemberMethods(nil, nil), benchmark.BrokerMethods(nil, nil), benchmark.TargetMethods(nil, nil), benchmark.RunMethods(nil, nil),
		directoryapi.PeerMethods(nil, nil), directoryapi.PublicationMethods(nil, nil), directoryapi.WatcherMethods(nil, nil),
		storeapi.HostMethods(nil, nil), storeapi.SlotMethods(nil, nil), storeapi.StoreMethods(nil, nil), storeapi.AdminMethods(nil, nil),
		storeapi.GrantsMethods(nil, nil), memberapi.MembersMethods(nil, nil)) {
		internalInterfaces[m.InterfaceID] = true
	}
}

// IsHidden reports whether the dashboard and vatnode leave out calls of a method: internal calls between nodes, commands
// and tools. Reminders run the program's own code, so they are shown.
func IsHidden(m capnp.Method) bool {
	if m.InterfaceID == storeapi.WakeMethod.InterfaceID {
		return false
	}
	return IsInternal(m) || m.InterfaceID == vatnet.Described_TypeID || m.InterfaceID == vatnet.Watched_TypeID
}

// each replaces the functions of a program. It leaves out nil, which vat.New refuses.
func each[F any](of []F, replace func(F) F) []F {
	all := slices.Clone(of)
	for i, f := range of {
		if !reflect.ValueOf(f).IsNil() {
			all[i] = replace(f)
		}
	}
	return all
}

// ServerInterceptors hides internal calls from the server interceptors of a program.
func ServerInterceptors(of []vat.ServerInterceptor) []vat.ServerInterceptor {
	return each(of, func(f vat.ServerInterceptor) vat.ServerInterceptor {
		return func(ctx context.Context, call vat.ServerCall, next func(context.Context) error) error {
			switch {
			case IsInternal(call.Method):
				return next(ctx)
			case call.Method.MethodName == "": // f may refuse methods by their names
				return errNoName
			}
			return f(ctx, call, next)
		}
	})
}

var errNoName = errors.New("interceptors need the name of the method, and this program has another version of go-capnp than Vatwork knows: " +
	"give Config.Schemas the schema, or make the object by vat.Spawn")

// CallHooks hides internal calls from the call hooks of a program.
func CallHooks(of []vat.CallHook) []vat.CallHook {
	return each(of, func(f vat.CallHook) vat.CallHook {
		return func(ctx context.Context, call vat.ClientCall) (context.Context, func(error)) {
			if IsInternal(call.Method) {
				return ctx, nil
			}
			return f(ctx, call)
		}
	})
}

// ClientInterceptors hides internal calls from the client interceptors of a program.
func ClientInterceptors(of []vat.ClientInterceptor) []vat.ClientInterceptor {
	return each(of, func(f vat.ClientInterceptor) vat.ClientInterceptor {
		return func(ctx context.Context, call vat.ClientCall, next func(context.Context) error) error {
			if IsInternal(call.Method) {
				return next(ctx)
			}
			return f(ctx, call, next)
		}
	})
}
