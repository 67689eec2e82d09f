package command

import (
	"bytes"
	"context"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// newProxy returns an object that accepts any call, as proxies do. It returns the parameters, or two references to itself if
// there are none.
func newProxy() capnp.Client {
	proxy := server.New(nil, nil, nil)
	self := capnp.NewClient(proxy)
	answer := func(_ context.Context, call *server.Call) error {
		args := call.Args()
		if args.Size().PointerCount > 0 {
			results, err := call.AllocResults(args.Size())
			if err != nil {
				return err
			}
			return results.CopyFrom(args)
		}
		results, err := call.AllocResults(capnp.ObjectSize{PointerCount: 2})
		if err != nil {
			return err
		}
		for i := range uint16(2) {
			id := results.Message().CapTable().Add(self.AddRef())
			if err := results.SetPtr(i, capnp.NewInterface(results.Segment(), id).ToPtr()); err != nil {
				return err
			}
		}
		return nil
	}
	proxy.HandleUnknownMethod = func(m capnp.Method) *server.Method {
		if m.InterfaceID == vatnet.Described_TypeID {
			return nil
		}
		if m.InterfaceID == houseID && m.MethodID == 1 {
			return &server.Method{Method: m, Impl: visit}
		}
		return &server.Method{Method: m, Impl: answer}
	}
	return self
}

// Interfaces of TestSchemaFile.
const (
	houseID = 0xd1c0b3a495867721
	doorID  = 0xd1c0b3a495867722
)

// visit calls the method close of the Door among its parameters, once with text and once with other Data.
func visit(ctx context.Context, call *server.Call) error {
	p, err := call.Args().Ptr(0)
	if err != nil {
		return err
	}
	for _, data := range [][]byte{[]byte("hi\n"), {0, 255}} {
		answer, release := p.Interface().Client().SendCall(ctx, capnp.Send{
			Method: capnp.Method{InterfaceID: doorID, MethodID: 1}, ArgsSize: capnp.ObjectSize{PointerCount: 1},
			PlaceArgs: func(args capnp.Struct) error { return args.SetData(0, data) },
		})
		_, err := answer.Struct()
		release()
		if err != nil {
			return err
		}
	}
	return nil
}

// serveProxy serves newProxy on a socket, and returns the address. The vat reports its interfaces, unless hide is set.
func serveProxy(t *testing.T, hide bool) string {
	t.Helper()
	network, err := transport.ListenPlain("127.0.0.1:0", "proxy", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network, Bootstrap: newProxy(), HideSchemas: hide})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kernel.Of(v).Abort() })
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go v.ServeTwoParty(listener) //nolint:errcheck // It ends with the vat.
	return "tcp:" + listener.Addr().String()
}

// TestSchemaFile uses --schema for objects that report no interface, and for results whose type names no interface.
func TestSchemaFile(t *testing.T) {
	folder := t.TempDir()
	for name, text := range map[string]string{
		"house.capnp": `@0xd1c0b3a495867711;
			interface House @0xd1c0b3a495867721 {
				enter @0 () -> (any :AnyPointer, cap :Capability);
				visit @1 (door :Door(Data)) -> ();
			}
			interface Door @0xd1c0b3a495867722 (T) { open @0 (text :Text) -> (text :Text); close @1 (data :T) -> stream; }
			interface Gate { open @0 (text :Text) -> (text :Text); }`,
		"types.capnp": `@0xd1c0b3a495867712; struct Item { id @0 :UInt32; }`,
	} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	silent, telling := serveProxy(t, true), serveProxy(t, false)
	for _, tt := range []struct {
		name, schema, args string // the address of the object is $
		code               int
		says               string
	}{
		{"an object that tells nothing", "house", `call $ Door.open {"text":"hi"}`, exitOK, `{"text": "hi"}`},
		{"a proxy, which has no interface", "house", `call PROXY Door.open {"text":"hi"}`, exitOK, `{"text": "hi"}`},
		{"a proxy without a file", "", `call PROXY open`, exitFailed, "give --schema"},
		{"a result of type Capability", "house", `call $ enter .cap Door.open {"text":"hi"}`, exitOK, `{"text": "hi"}`},
		{"a result of type AnyPointer", "house", `call PROXY enter .any Gate.open {"text":"hi"}`, exitOK, `{"text": "hi"}`},
		{"a method that two interfaces have", "house", `call $ enter .cap open`, exitFailed, `give Door.open or Gate.open`},
		{"Data that is text", "house", `call $ visit --watch`, exitOK, `{"close": {"data": "hi\n"}}`},
		{"Data that is none", "house", `call $ visit --watch`, exitOK, `{"close": {"data": [0, 255]}}`},
		{"a description", "house", `describe PROXY`, exitOK, "close @1 (data :T) -> stream;"},
		{"a file without interfaces", "types", `describe $`, exitFailed, "the file declares no interface"},
		{"a file without interfaces for a call", "types", `call PROXY open`, exitFailed, "the file declares no interface"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			args := strings.Fields(strings.NewReplacer("$", silent, "PROXY", telling).Replace(tt.args))
			if tt.schema != "" {
				args = append(args, "--schema", filepath.Join(folder, tt.schema+".capnp"))
			}
			var out bytes.Buffer
			if code := execute(t.Context(), args, &out, &out); code != tt.code || !strings.Contains(out.String(), tt.says) {
				t.Errorf("vatnode %q: exit code %d, want %d, saying %q:\n%s", args, code, tt.code, tt.says, &out)
			}
		})
	}
}

// TestImports compiles a schema that imports the standard files.
func TestImports(t *testing.T) {
	file := filepath.Join(t.TempDir(), "x.capnp")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(`@0xd1c0b3a495867713;
		using Json = import "/capnp/compat/json.capnp";
		using Persistent = import "/capnp/persistent.capnp".Persistent;
		$import "/capnp/c++.capnp".namespace("x");
		$import "/capnp/java.capnp".package("x");
		$import "/capnp/java.capnp".outerClassname("X");
		$import "/go.capnp".package("x");
		$import "/rust.capnp".parentModule("x");
		interface Sink extends(Persistent(Text, Text)) {
			write @0 (data :Data $Json.base64) -> stream $Json.name("put");
			tell @1 (json :Json.Value) -> ();
		}`)
	request, err := readSchema(file, nil)
	if err != nil {
		t.Fatal(err)
	}
	var nodes types.Nodes
	interfaces, err := nodes.Add(request)
	if err != nil {
		t.Fatal(err)
	}
	methods, err := nodes.Methods(types.Unbranded(interfaces))
	if err != nil || len(methods) != 3 || !methods[0].IsStreaming() || methods[2].MethodName != "save" {
		t.Errorf("Methods() = %+v, %v, want write, which streams, tell and save", methods, err)
	}

	utf16 := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	write(utf16("@0xd1c0b3a495867715;\r\ninterface X {}\r\n"))
	if _, err := readSchema(file, nil); err != nil {
		t.Errorf("readSchema() of a file from PowerShell = %v", err)
	}

	above := filepath.Dir(filepath.Dir(file))
	types.Fail(os.WriteFile(filepath.Join(above, "above.capnp"), []byte("@0xd1c0b3a495867716; struct Above {}"), 0o600))
	write(`@0xd1c0b3a495867717; struct X { above @0 :import "../above.capnp".Above; }`)
	if _, err := readSchema(file, []string{filepath.Dir(file)}); err != nil {
		t.Errorf("readSchema() with an import from above the folder of --import-path = %v", err)
	}

	write(`@0xd1c0b3a495867714; using Other = import "/other.capnp".Other; struct X { other @0 :Other; }`)
	if _, err := readSchema(file, nil); err == nil || !strings.Contains(err.Error(), "--import-path") {
		t.Errorf("readSchema() with an unknown import = %v, want an error that names --import-path", err)
	}
}
