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
	"github.com/vatwork/vatwork/vat/ref"
)

// A dynamicCall is a call of a method from a schema that was loaded at run time. It implements dynamic.Call.
type dynamicCall struct {
	dynamic.Method
	*ref.Call
	ctx  context.Context
	on   ref.Ref
	find func(name string, of types.Branded) (ref.Ref, error)
	refs []ref.Ref // in the parameters; held until the call is sent
	next target    // in the results, for the next step; may be null
}

func (c *dynamicCall) Begin(size capnp.ObjectSize) capnp.Struct {
	c.Call = ref.Begin(c.ctx, c.on, &c.Method.Method, size, 0)
	return c.Call.Params().Raw()
}

func (c *dynamicCall) Capability(name string, of types.Branded) (capnp.Ptr, error) {
	x, err := c.find(name, of)
	c.refs = append(c.refs, x)
	return c.Call.Params().RawRef(x), err
}

func (c *dynamicCall) releaseParams() {
	for _, x := range c.refs {
		x.Release()
	}
}

// release ends a call that was started. Its context must have ended, unless its results have arrived.
func (c *dynamicCall) release() {
	c.next.object.Release()
	c.Wait()
	c.End()
}

// callAll makes the calls of all steps, and prints the results of the last one. If there are
// callbacks, it then waits for their end.
func (x *caller) callAll(whole context.Context, on target, steps []step) error {
	x.schemas.ReadableData = x.isWatching // Only a person uses --watch.
	readsInput := slices.ContainsFunc(steps, func(s step) bool { return s.params == "-" })
	x.schemas.QuotesExamples = !readsInput
	bound := x.bounded
	if x.isWatching || readsInput { // Callbacks, and parameters from standard input, can arrive at any time.
		bound = context.WithCancel
	}
	ctx, cancel := bound(whole)
	var sent []*dynamicCall
	defer func() {
		cancel()
		for _, c := range slices.Backward(sent) {
			c.release()
		}
	}()
	object := on
	for i, s := range steps {
		if i > 0 && !s.isSame {
			on = sent[len(sent)-1].next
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
		c, err := x.send(ctx, on, m, s.params, steps[i+1:], i == len(steps)-1 && x.isWatching)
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
func (x *caller) finish(ctx context.Context, sent []*dynamicCall, hasLast bool) (err error) {
	var results capnp.Struct
	for _, c := range sent {
		r := c.Wait()
		results, err = r.Raw(), r.Err()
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
	if _, err := x.interfacesOf(ctx, object.object); exc.TypeOf(err) == exc.Disconnected && ctx.Err() == nil {
		return plain(err)
	}
	return nil
}

// pipeline sets c.next to the target at a path in the results of c, before c is sent.
func (x *caller) pipeline(ctx context.Context, c *dynamicCall, path []string) error {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	pointers, interfaces, err := schemas.Capability(c.Method, path)
	if err == nil {
		c.next = target{c.Ref(pointers...), interfaces}
	}
	return err
}

// method returns a method of on. It first asks for the interfaces of on if they are unknown.
func (x *caller) method(ctx context.Context, on *target, name string) (m dynamic.Method, err error) {
	if len(on.interfaces) == 0 {
		if on.interfaces, err = x.identify(ctx, on.object); err != nil {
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

// begin returns a call with parameters in JSON. If fill is set, missing capabilities become
// callbacks. The caller must call releaseParams when the call is sent.
func (x *caller) begin(ctx context.Context, on target, m dynamic.Method, text string, fill bool) (_ *dynamicCall, err error) {
	schemas, unlock := x.lock(ctx)
	defer unlock()
	if fill {
		if text, err = withCallbacks(schemas, m, text); err != nil {
			return nil, err
		}
	}
	c := &dynamicCall{Method: m, ctx: ctx, on: on.object, find: func(name string, of types.Branded) (ref.Ref, error) {
		if name == ofCommand && x.isWatching {
			return x.newCallback(schemas, of)
		}
		return x.lookup(ctx, name)
	}}
	if _, err := schemas.Params(m, text, c); err != nil {
		c.releaseParams()
		return nil, fmt.Errorf("%s: %w", m.MethodName, err)
	}
	return c, nil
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

// send starts a call. later has the steps after it, and fill is as for begin.
func (x *caller) send(ctx context.Context, on target, m dynamic.Method, params string, later []step, fill bool) (*dynamicCall, error) {
	c, err := x.begin(ctx, on, m, params, fill)
	if err != nil {
		return nil, err
	}
	defer c.releaseParams()
	if len(later) > 0 && !later[0].isSame {
		if err := x.pipeline(ctx, c, later[0].path); err != nil {
			return nil, err
		}
	}
	c.Start()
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
		c, err := x.begin(ctx, on, m, params, false)
		if err != nil {
			return err
		}
		defer c.releaseParams()
		if err := await(c.Stream); err != nil {
			return fmt.Errorf("this call or one before it: %w", err)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return await(func() error { return on.object.WaitStreaming(ctx) })
}

// callOnce makes a call, and prints its results.
func (x *caller) callOnce(whole context.Context, on target, m dynamic.Method, params string) error {
	ctx, cancel := x.bounded(whole)
	defer cancel()
	c, err := x.send(ctx, on, m, params, nil, false)
	if err != nil {
		return err
	}
	defer c.release()
	return x.finish(whole, []*dynamicCall{c}, true)
}
