package command

import (
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
)

// A sentCall is a call whose results may not have arrived.
type sentCall struct {
	dynamic.Method
	answer  *capnp.Answer
	release func()
}

// callAll makes the calls of all steps, and prints the results of the last one. If there are
// callbacks, it then waits for their end.
func (x *caller) callAll(whole context.Context, on target, steps []step) error {
	x.schemas.ReadableData = x.isWatching // Only a person uses --watch.
	ctx := whole                          // Callbacks, and parameters from standard input, can arrive at any time.
	readsInput := slices.ContainsFunc(steps, func(s step) bool { return s.params == "-" })
	x.schemas.QuotesExamples = !readsInput
	if !x.isWatching && !readsInput {
		var cancel context.CancelFunc
		ctx, cancel = x.bounded(whole)
		defer cancel()
	}
	var sent []sentCall
	defer func() {
		for _, c := range slices.Backward(sent) {
			c.release()
		}
	}()
	object := on
	for i, s := range steps {
		if i > 0 && !s.isSame {
			var err error
			if on, err = x.capability(ctx, sent[len(sent)-1], s.path); err != nil {
				return err
			}
		}
		m, err := x.method(whole, &on, s.method)
		if err != nil {
			return err
		}
		if s.params == "-" {
			if err := x.callInput(whole, os.Stdin, on, m); err != nil {
				return err
			}
			continue
		}
		c, err := x.send(ctx, on, m, s.params, i == len(steps)-1)
		if err != nil {
			return err
		}
		sent = append(sent, c)
	}
	if err := x.finish(whole, sent, steps[len(steps)-1].params != "-"); err != nil || !x.isWatching {
		return err
	}
	return x.awaitCallbacks(whole, object) // The results stay held meanwhile: releasing them can end a subscription.
}

// finish waits for the results of calls, and prints the last ones if hasLast is set. With --watch, it leaves out empty results.
func (x *caller) finish(ctx context.Context, sent []sentCall, hasLast bool) (err error) {
	var results capnp.Struct
	for _, c := range sent {
		results, err = c.answer.Struct()
		if capnp.IsUnimplemented(err) { // A schema from a file may not match the object.
			return fmt.Errorf("the object does not implement %s of %s: %w", c.MethodName, c.InterfaceName, plain(err))
		}
		if err != nil {
			return plain(err)
		}
	}
	if !hasLast {
		return nil
	}
	schemas, unlock := x.lock(ctx)
	defer unlock()
	text, err := schemas.Results(sent[len(sent)-1].Method, results)
	if err != nil || x.isWatching && string(text) == "{}" {
		return err
	}
	_, err = fmt.Fprintf(x.out, "%s\n", text)
	return err
}

// awaitCallbacks waits until nobody can call the callbacks anymore, or ctx ends. It returns an
// error if the object is lost.
func (x *caller) awaitCallbacks(ctx context.Context, object target) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		x.callbacks.Wait()
	}()
	select {
	case <-ctx.Done():
		return nil
	case <-ended:
	}
	if _, err := x.interfacesOf(ctx, object.client); exc.TypeOf(err) == exc.Disconnected && ctx.Err() == nil {
		return plain(err)
	}
	return nil
}

// capability returns the target at a path in the results of a call. The results own it.
func (x *caller) capability(ctx context.Context, of sentCall, path []string) (target, error) {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	ops, interfaces, err := schemas.Capability(of.Method, path)
	if err != nil {
		return target{}, err
	}
	future := of.answer.Future()
	for _, op := range ops {
		future = future.Field(op.Field, nil)
	}
	return target{future.Client(), interfaces}, nil
}

// method returns a method of on. It first asks for the interfaces of on if they are unknown.
func (x *caller) method(ctx context.Context, on *target, name string) (m dynamic.Method, err error) {
	if len(on.interfaces) == 0 {
		if on.interfaces, err = x.identify(ctx, on.client); err != nil {
			return m, err
		}
	}
	schemas, unlock := x.lock(ctx)
	defer unlock()
	m, err = schemas.Method(on.interfaces, name)
	if err == nil {
		return m, nil
	}
	// An object can have more interfaces than its vat reports, or than the type of a result says.
	if more, err := schemas.Method(x.ofFile, name); err == nil {
		return more, nil
	}
	if at := strings.IndexAny(name, "({ =:"); at > 0 { // as in add(5)
		if meant, unknown := schemas.Method(on.interfaces, name[:at]); unknown == nil {
			return m, fmt.Errorf("%w; give the parameters as a separate argument, as in: %s %s", err, name[:at], schemas.Example(meant, name[at:]))
		}
	}
	return m, err
}

// params returns a call with parameters in JSON. If fill is set, missing capabilities become
// callbacks. The caller must call release when the parameters are sent.
func (x *caller) params(ctx context.Context, m dynamic.Method, text string, fill bool) (send capnp.Send, release func(), err error) {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	if fill {
		if text, err = withCallbacks(schemas, m, text); err != nil {
			return send, nil, err
		}
	}
	args, err := schemas.Params(m, text, func(name string, of types.Branded) (capnp.Client, error) {
		if name == ofCommand && x.isWatching {
			return x.newCallback(schemas, of)
		}
		return x.lookup(ctx, name)
	})
	if err != nil {
		return send, nil, fmt.Errorf("%s: %w", m.MethodName, err)
	}
	// PlaceArgs may run after unlock, when the schemas must not be used. So it copies a
	// finished message.
	return capnp.Send{Method: m.Method, ArgsSize: args.Size(), PlaceArgs: func(to capnp.Struct) error { return to.CopyFrom(args) }},
		args.Message().Release, nil
}

// withCallbacks adds a callback for each capability that is missing in parameters.
func withCallbacks(schemas *dynamic.Schemas, m dynamic.Method, text string) (string, error) {
	fields, err := schemas.Capabilities(m.Params)
	if err != nil {
		return "", err
	}
	all, given := map[string]json.RawMessage{}, map[string]json.RawMessage{}
	for _, f := range fields {
		if !f.IsMember() {
			all[f.Key] = json.RawMessage(`{"cap": "` + ofCommand + `"}`)
		}
	}
	if len(all) == 0 {
		return "", fmt.Errorf("--watch: no parameter of %s is a capability", m.MethodName)
	}
	// The map would hide a duplicate key, which IsValid refuses.
	if !jsontext.Value(text).IsValid() || json.Unmarshal([]byte(text), &given) != nil { // Params returns a better error.
		return text, nil
	}
	maps.Copy(all, given)
	whole, err := json.Marshal(all)
	return string(whole), err
}

// send begins a call.
func (x *caller) send(ctx context.Context, on target, m dynamic.Method, params string, isLast bool) (sentCall, error) {
	send, release, err := x.params(ctx, m, params, isLast && x.isWatching)
	if err != nil {
		return sentCall{}, err
	}
	defer release()
	c := sentCall{Method: m}
	c.answer, c.release = on.client.SendCall(ctx, send)
	return c, nil
}

// callInput calls a method once for each value in a stream of parameters.
func (x *caller) callInput(whole context.Context, in io.Reader, on target, m dynamic.Method) error {
	if !m.IsStreaming() {
		return eachValue(whole, in, func(params string) error { return x.callOnce(whole, on, m, params) })
	}
	ctx, cancel := context.WithCancelCause(whole)
	defer cancel(nil)
	// The vat blocks a streaming call while too much is in flight. If such a wait takes longer than --timeout, all calls fail.
	await := func(wait func() error) error {
		timer := time.AfterFunc(x.timeout, func() {
			cancel(late(fmt.Sprintf("the object has not taken the stream within %v: --timeout allows more", x.timeout)))
		})
		defer timer.Stop()
		err := wait()
		if err != nil && ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return plain(err)
	}
	err := eachValue(whole, in, func(params string) error {
		send, release, err := x.params(ctx, m, params, false)
		if err != nil {
			return err
		}
		defer release()
		if err := await(func() error { return on.client.SendStreamCall(ctx, send) }); err != nil {
			return fmt.Errorf("this call or one before it: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return await(on.client.WaitStreaming)
}

// callOnce makes a call, and prints its results.
func (x *caller) callOnce(whole context.Context, on target, m dynamic.Method, params string) error {
	ctx, cancel := x.bounded(whole)
	defer cancel()
	c, err := x.send(ctx, on, m, params, false)
	if err != nil {
		return err
	}
	defer c.release()
	return x.finish(whole, []sentCall{c}, true)
}
