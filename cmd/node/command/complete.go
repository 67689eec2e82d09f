package command

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/dynamic"
	"github.com/vatwork/vatwork/internal/schematext"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/internal/types"
	"github.com/vatwork/vatwork/settings"
)

// completionTime limits how long a completion may query nodes, because the user is waiting at the prompt. Tests change it.
var completionTime = 2 * time.Second

const noFiles = cobra.ShellCompDirectiveNoFileComp

// prepareCompletion sets up q for a completion: it does not wait for a node to start, and prints
// nothing.
func (q *query) prepareCompletion() {
	q.data = cmp.Or(q.data, os.Getenv(settings.Variable("data")))
	q.wait, q.timeout, q.out, q.log = 0, completionTime, io.Discard, io.Discard
}

// complete suggests arguments by their placeholders in cmd.Use: names for NAME, and members for MEMBER.
func (q *query) complete(cmd *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	uses := strings.Fields(cmd.Use)[1:]
	if len(args) >= len(uses) {
		return nil, noFiles
	}
	switch strings.Trim(uses[len(args)], "[]") {
	case "NAME":
		return q.suggest(cmd, suggestNames)
	case "FILE":
		return nil, cobra.ShellCompDirectiveDefault
	case "MEMBER":
		return q.suggest(cmd, suggestMembers)
	}
	return nil, noFiles
}

// suggest returns suggestions that ask gets from the node.
func (q *query) suggest(cmd *cobra.Command, ask func(context.Context, control.Control) ([]string, error)) (found []string, _ cobra.ShellCompDirective) {
	q.prepareCompletion()
	if q.data == "" {
		return cobra.AppendActiveHelp(nil, "give --data, or set "+settings.Variable("data")), noFiles
	}
	ctx, cancel := q.bounded(cmd.Context())
	defer cancel()
	err := q.connect(ctx, func(ctx context.Context, node control.Control) (err error) {
		found, err = ask(ctx, node)
		return err
	})
	return suggestions(found, err), noFiles
}

// suggestions leaves out what a shell could run: Bash inserts the common beginning of several suggestions into the command line unquoted,
// and the next completion evaluates that line. If err is not nil, it returns the error as help, which the shell only prints.
func suggestions(found []string, err error) []string {
	if err != nil {
		return cobra.AppendActiveHelp(nil, visible(err.Error()))
	}
	return slices.DeleteFunc(found, func(s string) bool {
		text, _, isSuggestion := strings.Cut(s, "\t") // Otherwise it is help, which is only printed.
		return isSuggestion && strings.ContainsAny(text, "$`\\\"'!;&|<>()")
	})
}

func suggestNames(ctx context.Context, node control.Control) (found []string, err error) {
	records, err := listNames(ctx, node)
	for i, r := range records {
		// A group has several records. Objects by key are called by their keys, and not by the names of their hosts.
		if (i == 0 || r.Name != records[i-1].Name) && !storeapi.IsHost(r.Name) {
			found = append(found, suggestion(r.Name, r.State.String()+" at "+r.HolderName))
		}
	}
	return found, err
}

func suggestMembers(ctx context.Context, node control.Control) (found []string, err error) {
	members, err := node.Members(ctx)
	for _, m := range members {
		found = append(found, suggestion(m.Name, m.State))
	}
	return found, plain(err)
}

// suggestion returns a text with a description. Other vats choose parts of both, so line breaks and tabs are replaced.
func suggestion(text, description string) string {
	line := strings.NewReplacer("\n", " ", "\t", " ")
	return line.Replace(visible(text)) + "\t" + line.Replace(visible(description))
}

// completeCall suggests the arguments of `vatnode call`.
func (x *caller) completeCall(cmd *cobra.Command, args []string, typed string) (found []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		return x.complete(cmd, args, typed)
	}
	x.prepareCompletion()
	err := x.with(cmd, args, func(ctx context.Context, on target, args []string) (err error) {
		schemas, unlock := x.catalog.lock(ctx)
		defer unlock()
		found, err = x.suggestStep(schemas, on.interfaces, args[1:])
		return err
	})
	return suggestions(found, err), noFiles
}

// suggestStep suggests what can follow args, the steps of the call so far.
func (x *caller) suggestStep(schemas *dynamic.Schemas, interfaces []types.Branded, args []string) (found []string, err error) {
	for len(args) > 0 {
		m, err := schemas.Method(interfaces, args[0])
		if err != nil {
			return nil, err
		}
		hasParams := len(args) > 1 && !begins(args[1])
		if args = args[1:]; hasParams {
			args = args[1:]
		}
		if len(args) == 0 {
			fields, err := schemas.Capabilities(m.Results)
			if err != nil {
				return nil, err
			}
			for _, f := range fields {
				found = append(found, suggestion("."+f.Name, "call a method of this result"))
			}
			found = append(found, suggestion("+", "call another method of the same object"))
			if !hasParams {
				signature, err := schematext.Signature(&schemas.Nodes, m)
				return cobra.AppendActiveHelp(found, visible(m.MethodName+" "+signature)), err
			}
			return found, nil
		}
		if args[0] != "+" {
			path := strings.FieldsFunc(args[0], func(r rune) bool { return r == '.' })
			if _, interfaces, err = schemas.Capability(m, path); err != nil {
				return nil, err
			}
			if len(interfaces) == 0 { // The schema says only that it is a Capability.
				interfaces = x.catalog.ofFile
			}
		}
		args = args[1:]
	}
	methods, err := schemas.Methods(interfaces)
	if err != nil {
		return nil, err
	}
	for _, m := range methods {
		signature, err := schematext.Signature(&schemas.Nodes, m)
		if err != nil {
			return nil, err
		}
		found = append(found, suggestion(m.MethodName, signature))
	}
	return found, nil
}

// completeFlags registers completions for the flags of all commands: for files and folders, and for fixed values.
func completeFlags(cmd *cobra.Command) {
	file := cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	values := func(all ...string) cobra.CompletionFunc { return cobra.FixedCompletions(all, noFiles) }
	for name, complete := range map[string]cobra.CompletionFunc{
		"schema": file, "key": file, "gossip-key": file, "allow": file, "trace": file, "report": file,
		"http-token": file, "http-cert": file, "http-key": file, "http-client-ca": file,
		"config":     cobra.FixedCompletions([]string{"toml"}, cobra.ShellCompDirectiveFilterFileExt),
		"log-format": values("text", "json"), "log-level": values("debug", "info", "warn", "error"), "until": values(stateNames...),
	} {
		if cmd.Flags().Lookup(name) != nil {
			_ = cmd.RegisterFlagCompletionFunc(name, complete) // It fails only for unknown flags.
		}
	}
	for _, name := range []string{"data", "import-path"} {
		if cmd.Flags().Lookup(name) != nil {
			_ = cmd.MarkFlagDirname(name)
		}
	}
	if cmd.Flags().Lookup("via") != nil {
		q := &query{}
		_ = cmd.RegisterFlagCompletionFunc("via", func(cmd *cobra.Command, _ []string, _ string) ([]string, cobra.ShellCompDirective) {
			q.data, _ = cmd.Flags().GetString("data")
			return q.suggest(cmd, suggestMembers)
		})
	}
	for _, c := range cmd.Commands() {
		completeFlags(c)
	}
}

// scripts replace functions of the scripts that Cobra generates, or for zsh the whole script: those run commands in a line that the user
// has not entered yet.
//
//go:embed completion.*sh
var scripts embed.FS

// mendCompletion makes the subcommands of "vatnode completion" print safe scripts.
func mendCompletion(root *cobra.Command) {
	root.InitDefaultCompletionCmd()
	completion, _, err := root.Find([]string{"completion"})
	if err != nil {
		panic(err)
	}
	group(completion)
	for _, cmd := range completion.Commands() {
		own, err := scripts.ReadFile("completion." + cmd.Name())
		if err != nil { // PowerShell also evaluates the command line.
			completion.RemoveCommand(cmd)
			continue
		}
		cmd.RunE = func(cmd *cobra.Command, _ []string) error {
			short, err := cmd.Flags().GetBool("no-descriptions")
			if err != nil {
				return err
			}
			var script bytes.Buffer
			switch cmd.Name() {
			case "bash":
				err = root.GenBashCompletionV2(&script, !short)
			case "fish":
				err = root.GenFishCompletion(&script, !short)
			}
			script.Write(own)
			text := script.String()
			if short {
				text = strings.ReplaceAll(text, cobra.ShellCompRequestCmd+" ", cobra.ShellCompNoDescRequestCmd+" ")
			}
			_, failed := fmt.Fprint(cmd.OutOrStdout(), text)
			return errors.Join(err, failed)
		}
	}
}
