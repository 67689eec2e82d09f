package command

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/schema/schematext"
)

func newCallCommand() *cobra.Command {
	var x caller
	var steps []step
	cmd := x.command(&cobra.Command{
		Use:   "call NAME METHOD [PARAMETERS] [.FIELD METHOD [PARAMETERS]]... [+ METHOD [PARAMETERS]]...",
		Short: "Call any method of a published object",
		Long: `Calls a method of the object that is published under the name, and prints the results. Parameters and results are JSON, as the
tool "capnp convert" has it. NAME can also be KIND/KEY for an object by key, the URI of a saved reference, or the address of any server of
Cap'n Proto: unix:PATH or tcp:HOST:PORT. A URI needs no node: without --data, the command connects to the nodes that the URI names.
If no node serves KIND, the command waits for one until --timeout, but only if KIND's node has failed, or the node of --data is younger than
--timeout. With --wait 0 it never waits for KIND, and with any other --wait always.

After .FIELD comes a method of a capability in the results, in one round trip. A dot alone means the only capability that there is.
After + comes another method of the same object. Only the last results are printed.

METHOD can begin with its interface, as in Door.open. That is needed if several interfaces have the method, or if the schema says
only that a result is a Capability.

With - as parameters, each line of the standard input has those of a call, or several lines if the JSON is indented. Methods that end
in "-> stream" are called without waiting for answers, as fast as the object takes them.

For parameters that are capabilities give {"cap": "NAME"}. With --watch, those that are missing become an object of this command, which
prints the calls that it gets, and Data in them as text where it is that. The command then ends when nobody can call that any more, or
when it is interrupted.

The program of the object tells its schemas: see WithSchema of package vatwork. Otherwise give --schema.`,
		Example: `  vatnode call greeting greet '{"name": "world"}' --data carol
  vatnode call store open '{"name": "plan.txt"}' .file write - + close <lines.json
  vatnode call exchange subscribe --watch
  vatnode call room/plans say '{"text": "hello"}'
  vatnode call "$(cat room.txt)" read
  vatnode call store list --metadata authorization="Bearer $TOKEN"
  vatnode call tcp:127.0.0.1:4711 greet '{"name": "world"}' --schema greeting.capnp`,
	}, func(ctx context.Context, on target) error { return x.callAll(ctx, on, steps) })
	cmd.Args = func(_ *cobra.Command, args []string) (err error) {
		if len(args) < 2 {
			example, _, _ := strings.Cut(strings.TrimSpace(cmd.Example), "\n")
			return fmt.Errorf("%s is missing, as in: %s", []string{"NAME", "METHOD"}[len(args)], example)
		}
		steps, err = parseSteps(args[1:])
		return err
	}
	cmd.Flags().StringArrayVar(&x.metadata, "metadata", nil, "KEY=VALUE that the methods find by vat.Metadata; may be given several times")
	cmd.Flags().BoolVar(&x.isWatching, "watch", false, "print the calls of parameters that are capabilities")
	cmd.ValidArgsFunction = x.completeCall
	return cmd
}

func newDescribeCommand() *cobra.Command {
	var x caller
	return x.command(&cobra.Command{
		Use:   "describe NAME",
		Short: "Print the interface of a published object",
		Long: `Prints the methods of the object that is published under the name, and the types that they use, as a file in the language of
schemas. The program of the object tells them: see WithSchema of package vatwork. NAME can also be the URI of a saved reference, or the
address of any server of Cap'n Proto: unix:PATH or tcp:HOST:PORT.`,
		Example: "  vatnode describe store --data carol",
	}, func(ctx context.Context, on target) error {
		schemas, unlock := x.lock(ctx)
		defer unlock()
		text, err := schematext.File(&schemas.Nodes, on.interfaces)
		if err == nil {
			fmt.Fprint(x.out, visible(text))
		}
		return err
	})
}

// A step is a call on an object, or on a capability in the results of the previous step.
type step struct {
	isSame bool     // calls the object of the previous step again
	path   []string // the fields that lead to the capability
	method string
	params string // JSON, or "-" for lines from standard input
}

// begins reports whether arg begins a further step.
func begins(arg string) bool { return arg == "+" || strings.HasPrefix(arg, ".") }

func parseSteps(args []string) ([]step, error) {
	var all []step
	for i := 0; i < len(args); i++ {
		s := step{params: "{}"}
		if len(all) > 0 {
			s.isSame = args[i] == "+"
			s.path = strings.FieldsFunc(args[i], func(r rune) bool { return r == '.' })
			if !s.isSame && all[len(all)-1].params == "-" {
				return nil, fmt.Errorf("%s after -: there are results for each line; only + can follow", args[i])
			}
			if i++; i == len(args) {
				return nil, fmt.Errorf("the method after %s is missing", args[i-1])
			}
		}
		s.method = args[i]
		if i+1 < len(args) && !begins(args[i+1]) {
			i++
			s.params = args[i]
		}
		if i+1 < len(args) && !begins(args[i+1]) {
			return nil, fmt.Errorf("unexpected argument %q: give the parameters of %s as one argument, such as '{\"name\": \"world\"}'", args[i+1], s.method)
		}
		all = append(all, s)
	}
	return all, nil
}
