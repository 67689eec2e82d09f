//go:build unix

package command

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// TestCompletion requests the suggestions that the shell shows for a command line.
func TestCompletion(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	v := newVillage(t)
	node, err := vatwork.Start(t.Context(), vatwork.Config{Name: "store", Data: v.data("store"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := node.Publish(t.Context(), "all names", node.Directory(), vatwork.WithSchema(directoryapi.RegisterSchema)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"evil$(reboot)1", "evil$(reboot)2", "objects/reboot"} {
		if err := node.Publish(t.Context(), name, node.Directory()); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("VATNODE_DATA", v.data("store"))
	for _, tt := range []struct {
		name string
		line []string
		want string
	}{
		{"command", []string{"descr"}, "describe\tPrint the interface"},
		{"name", []string{"call", "al"}, "all names\tlive at store\n"},
		{"any name", []string{"call", ""}, "all names\tlive at store\n"},
		{"method", []string{"call", "all names", ""}, "withdraw\t(name :Text) -> ()\n"},
		{"behind a method", []string{"call", "all names", "lookup", ""}, ".cap\t"},
		{"behind a capability", []string{"call", "all names", "lookup", "{}", "+", "with"}, "withdraw\t"},
		{"member", []string{"ping", ""}, "store\talive\n"},
		{"value of a flag", []string{"run", "--log-level", ""}, "debug\ninfo\n"},
		{"file of a flag", []string{"run", "--gossip-key", ""}, ":0\n"}, // The shell completes it.
		{"flag", []string{"id", "--cr"}, "--create\tcreate FILE"},
		{"file to create", []string{"id", "--create", ""}, ":0\n"},
		{"file with an ending", []string{"run", "--config", ""}, "toml\n:8\n"},
		{"member of a flag", []string{"describe", "--via", ""}, "store\talive\n"},
		{"no node", []string{"call", "--data", v.data("none"), ""}, "no node runs on"},
		{"no such name", []string{"call", "al", ""}, `nothing is published under the name "al"`},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var stdout, stderr bytes.Buffer
			code := execute(t.Context(), append([]string{"__complete"}, tt.line...), &stdout, &stderr)
			if code != exitOK || !strings.Contains(stdout.String(), tt.want) || strings.Contains(stdout.String(), "reboot") {
				t.Errorf("completion of %q: exit code %d, want %q in:\n%s%s", tt.line, code, tt.want, &stdout, &stderr)
			}
		})
	}
}

// A gateway describes itself, and looks at the metadata of that call.
type gateway struct{ vatnet.Described_Server }

func (gateway) Interfaces(ctx context.Context, _ vatnet.Described_interfaces) error {
	return fmt.Errorf("the tenant %q is unknown", vat.Metadata(ctx)["tenant"])
}

// TestCompletionMetadata asks an object for its methods with the metadata of the command line.
func TestCompletionMetadata(t *testing.T) {
	node := nodetest.New(t).Start("host", func(c *vatwork.Config) { c.HideSchemas = true })
	if err := node.Publish(t.Context(), "gateway", capnp.Client(vatnet.Described_ServerToClient(gateway{}))); err != nil {
		t.Fatal(err)
	}
	for metadata, want := range map[string]string{"tenant=7": `the tenant "7" is unknown`, "tenant": "want KEY=VALUE"} {
		var out bytes.Buffer
		code := execute(t.Context(), []string{"__complete", "call", "gateway", "--data", node.Data(), "--metadata", metadata, ""}, &out, &out)
		if code != exitOK || !strings.Contains(out.String(), want) {
			t.Errorf("--metadata %s: exit code %d, want %q in:\n%s", metadata, code, want, &out)
		}
	}
}

// TestScripts checks that Cobra's scripts still have the functions that ours replace.
func TestScripts(t *testing.T) {
	for shell, replaced := range map[string]string{"bash": "\n__start_vatnode()\n", "fish": "\nfunction __vatnode_perform_completion\n"} {
		var stdout bytes.Buffer
		if code := execute(t.Context(), []string{"completion", shell}, &stdout, t.Output()); code != exitOK || strings.Count(stdout.String(), replaced) != 2 {
			t.Errorf("vatnode completion %s: exit code %d, want two functions %s", shell, code, replaced)
		}
	}
}
