// Command vatgen generates Go packages from Cap'n Proto schemas. These commands add it to a module as a tool, and write
// greeting/greeting.vat.go:
//
//	go get -tool github.com/vatwork/vatwork/cmd/vatgen
//	go tool vatgen greeting/greeting.capnp
//
// It has a schema compiler of its own, so it needs only Go. For "go generate", add this line to a Go file beside the schema:
//
//	//go:generate go tool vatgen greeting.capnp
//
// vatgen type-checks its output together with the other files of each package. If Go could not build it, vatgen says why, and writes nothing.
//
// # Schemas
//
// A schema needs no annotations for Go: its code joins the package of its folder. It can import
//   - files of the same module, by a relative path, or by a path from the folder of go.mod, as in import "/people/person.capnp". vatgen
//     also writes their Go code if there is none, or if that lacks a type
//   - files below a folder that you name by -I, by a path from there. They come first, as for the command capnp
//   - files of modules that go.mod requires or go.work uses, as in import "/github.com/owner/module/folder/file.capnp"
//   - files of Cap'n Proto itself, as in import "/capnp/persistent.capnp", and the annotations of other languages
//
// If a schema of another module has no Go code, this command writes it into the folder people:
//
//	go tool vatgen -o people /github.com/owner/module/folder/file.capnp
//
// All schemas of a folder share a package. Two folders cannot import each other, because Go packages cannot.
//
// # Names
//
// Names follow the conventions of Go:
//
//	in the schema                      in Go
//	jobId, of a field or method        JobID
//	queued, in the enum State          StateQueued
//	Status, in the struct Job          JobStatus
//	type, as a parameter               type_
//
// To choose another name, use the annotation $Go.name. File names that Go would ignore change, too: the code for robot_arm.capnp is
// robot_arm_.vat.go, and that for _shared.capnp is schema_shared.vat.go.
//
// # Code
//
// An interface Greeter becomes the reference type Greeter, and the Go interface GreeterServer, which objects implement. NewGreeter makes an
// object. If the interface has a single method, like most callbacks, GreeterFunc makes an object from a function. A method has the parameters
// and results of the schema. It returns references at once, and calls on them need not wait. If there are other results, too, it returns a
// function that waits for them:
//
//	job, wait := scheduler.Submit(ctx, spec)
//	uri, err := wait()
//
// If the results are a named struct, a second method returns the references in it at once:
//
//	early, wait := shop.BuyEarly(ctx, order) // Buy waits for the receipt
//	wasOn, err := early.Lamp.Switch(ctx, true)
//	receipt, err := wait()
//
// A streaming method such as add also has a form that sends an iter.Seq: AddAll. For Data, use vat.StreamWriter.
//
// A reference to an interface that extends others has their methods, too, and converts to them: Sink(upload).
//
// A new parameter changes the signature. If the parameters or results are a named struct, as in buy @0 Order -> Receipt, they can grow without
// changes to programs.
//
// A struct becomes a Go struct, which is a copy of the values in the message. Fields that are not set have the default of the schema: a field
// whose default is not zero is a pointer, and nil means the default. Members of unions are pointers, too, even lists, and only one of them may be
// set: Shape{Polygon: &corners}. Structs in structs are values. In a message, a struct with only defaults is null. A field that leads back to its
// own struct is a pointer.
//
// Generic types stay generic. But if a type contains itself with growing arguments, as Tree(T) contains Tree(Pair(T)), these arguments
// become ref.Any.
//
// An enum keeps values that only a newer schema has. A union also reports such a member, but a struct with it cannot be written again.
//
// Package [github.com/vatwork/vatwork/vat/ref] encodes structs as bytes, and has the types for AnyPointer and Capability. The functions
// ReadStruct and WriteStruct of package vat convert between these structs and the structs of capnpc-go, whose code the flag -capnpgo writes
// into the folder capnpgo beside the schema. Once the module has or imports that package, vatgen updates it without the flag.
//
// # JavaScript
//
// Programs in JavaScript call objects without generated code. With -ts, vatgen also writes greeting.vat.d.ts, which has the types of the
// schema for the npm package capnweb. An editor completes and checks calls with it:
//
//	import type { Greeter } from "./greeting/greeting.vat.d.ts"
//
// # Other commands
//
// A new schema begins with an id, which the first of these commands prints. The second one formats all schemas below the current folder, and has
// the flags -l and -w of gofmt:
//
//	go tool vatgen id
//	go tool vatgen fmt -w .
//
// "vatgen compile" stands in for "capnp compile", with its flags -o, -I and --src-prefix. It runs the plugins of other languages, which write
// code for the schemas. With -o-, it prints the CodeGeneratorRequest that they read:
//
//	go tool vatgen compile -o rust:src greeting/greeting.capnp
//
// # Changes
//
// This command compares all schemas below the current folder with a Git revision, another folder or a file. It prints the changes that make old
// and new programs misread each other's messages, or that keep Go code from compiling:
//
//	go tool vatgen -against main
//
// The exit code is 0 if messages are safe, 1 if not, and 2 if the comparison failed or found no older schemas. With -fail programs, changes that
// only break Go code count, too. For the changes that are safe for messages, see
// https://capnproto.org/language.html#evolving-your-protocol.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/code"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/source"
	"github.com/vatwork/vatwork/cmd/vatgen/internal/typescript"
	"github.com/vatwork/vatwork/compiler/syntax"
)

const usage = `usage: vatgen [flags] greeting/greeting.capnp...  write Go code
       vatgen -against main                       find changes that break old programs
       vatgen id                                  print an id for a new schema
       vatgen fmt [-l] [-w] [FILE or DIR]...      format schemas
       vatgen compile -o PLUGIN FILE...           run another language's plugin
`

func main() {
	if err := run(os.Args[1:]); err != nil {
		if all, _ := errors.AsType[syntax.Errors](err); len(all) == 0 || !strings.HasPrefix(err.Error(), all[0].File) { // Editors look for it there.
			fmt.Fprint(os.Stderr, "vatgen: ")
		}
		fmt.Fprintln(os.Stderr, err)
		os.Exit(exitCode(err))
	}
}

func run(args []string) error {
	if len(args) > 0 && commands[args[0]] != nil {
		return commands[args[0]](args[1:], os.Stdin, os.Stdout)
	}
	var o source.Options
	flags := flag.NewFlagSet("vatgen", flag.ExitOnError)
	flags.StringVar(&o.Out, "o", "", "output `directory`, absolute or relative to the schema (default: the schema's directory)")
	flags.Func("I", "additional `directory` to search for absolute imports", func(dir string) error {
		o.Imports = append(o.Imports, dir)
		return nil
	})
	withCapnpGo := flags.Bool(source.CapnpGo, false, "also write capnpc-go code to the directory "+source.CapnpGo+
		". By default, it is written if the module has or imports that package")
	withTypes := flags.Bool("ts", false, "also write TypeScript types, such as greeting"+typescript.Extension+". Later runs update them")
	older := flags.String("against", "", "compare the schemas with an older `version` (a Git revision, directory or file) instead of writing code. "+
		"By default, all schemas under the current directory are compared")
	fail := flags.String("fail", failOnMessages, "exit with 1 if -against finds changes that break `messages`. With \"programs\", also if they only break Go code")
	flags.Usage = func() {
		fmt.Fprint(flags.Output(), usage)
		flags.PrintDefaults()
	}
	if err := flags.Parse(args); err != nil {
		return err
	}
	isComparison := false
	flags.Visit(func(f *flag.Flag) {
		isComparison = isComparison || f.Name == "against"
		if f.Name == source.CapnpGo {
			o.CapnpGo = withCapnpGo
		}
	})
	if isComparison {
		return compareAgainst(os.Stdout, *older, flags.Args(), *fail, o)
	}
	if flags.NArg() == 0 {
		return errors.New("which schema? As in \"vatgen greeting/greeting.capnp\"")
	}
	// The schemas of one module may import those of a later one, whose code has to be written first.
	for groups := source.ByModule(flags.Args()); len(groups) > 0; {
		var failed [][]string
		var errs []error
		for _, files := range groups {
			if err := generate(files, o, *withTypes); err != nil {
				failed, errs = append(failed, files), append(errs, err)
			}
		}
		if len(failed) == len(groups) {
			return errors.Join(errs...)
		}
		groups = failed
	}
	return nil
}

// generate writes the Go files for the schemas of one module, or none after an error. It also writes the types for JavaScript if
// withTypes is set, and updates those that exist already.
func generate(files []string, o source.Options, withTypes bool) error {
	l, err := source.Read(files, o)
	if err != nil {
		return err
	}
	if len(l.Sources) == 0 {
		fmt.Fprintln(os.Stderr, "vatgen: there is no code to write, because these schemas declare only annotations")
		return nil
	}
	for _, f := range l.Request.Files {
		if l.Sources[f] == "" {
			continue
		}
		text, err := code.File(l.Request, f)
		if err == nil {
			err = l.Add(f, source.Extension, text)
		}
		if err == nil && (withTypes && l.IsGiven(f) || l.Has(f, typescript.Extension)) {
			err = l.Add(f, typescript.Extension, typescript.File(l.Request, f))
		}
		if err != nil {
			return err
		}
	}
	if err := l.AddCapnpGo(); err != nil {
		return err
	}
	return l.Write()
}
