package command

import (
	"bytes"
	"context"
	"embed"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/schema/dynamic"
	"github.com/vatwork/vatwork/internal/schema/schematext"
	"github.com/vatwork/vatwork/settings"
	"github.com/vatwork/vatwork/vat/names"
)

// completionTime limits how long a completion may query nodes, because the user is waiting at the prompt. Tests change it.
var completionTime = 2 * time.Second

const noFiles = cobra.ShellCompDirectiveNoFileComp

// completionOf returns the query for a completion: it does not wait for a node to start, and prints nothing.
func completionOf(cmd *cobra.Command) *query {
	q := queryOf(cmd)
	q.wait, q.timeout, q.out, q.log = 0, completionTime, io.Discard, io.Discard
	return q
}

// completeArgs suggests arguments by their placeholders in cmd.Use: names for NAME, and members for MEMBER.
func completeArgs(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	uses := strings.Fields(cmd.Use)[1:]
	if len(args) >= len(uses) {
		return nil, noFiles
	}
	switch strings.Trim(uses[len(args)], "[]") {
	case "NAME":
		return completeBy(suggestNames)(cmd, args, typed)
	case "FILE":
		return nil, cobra.ShellCompDirectiveDefault
	case "MEMBER":
		return completeBy(suggestMembers)(cmd, args, typed)
	}
	return nil, noFiles
}

// completeBy returns a completion with the suggestions that ask gets from the node.
func completeBy(ask func(context.Context, *query) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, _ []string, _ string) (found []string, _ cobra.ShellCompDirective) {
		q := completionOf(cmd)
		q.via = "" // The node knows the same names and members.
		if q.data == "" {
			return cobra.AppendActiveHelp(nil, "give --data, or set "+settings.Variable("data")), noFiles
		}
		ctx, cancel := q.bounded(cmd.Context())
		defer cancel()
		err := q.connect(ctx, func(ctx context.Context) (err error) {
			found, err = ask(ctx, q)
			return plain(err)
		})
		return suggestions(found, err), noFiles
	}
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

func suggestNames(ctx context.Context, q *query) (found []string, err error) {
	records, err := names.List(ctx, q.directory)
	for i, r := range records {
		// A group has several records. Objects by key are called by their keys, and not by the names of their hosts.
		if (i == 0 || r.Name != records[i-1].Name) && !storeapi.IsHost(r.Name) {
			found = append(found, suggestion(r.Name, r.State.String()+" at "+r.HolderName))
		}
	}
	return found, err
}

func suggestMembers(ctx context.Context, q *query) (found []string, err error) {
	members, err := q.node.Members(ctx)
	for _, m := range members {
		found = append(found, suggestion(m.Name, m.State))
	}
	return found, err
}

// suggestion returns a text with a description. Other vats choose parts of both, so line breaks and tabs are replaced.
func suggestion(text, description string) string {
	line := strings.NewReplacer("\n", " ", "\t", " ")
	return line.Replace(visible(text)) + "\t" + line.Replace(visible(description))
}

// completeCall suggests the arguments of `vatnode call`.
func (x *caller) completeCall(cmd *cobra.Command, args []string, typed string) (found []string, _ cobra.ShellCompDirective) {
	if len(args) == 0 {
		return completeArgs(cmd, args, typed)
	}
	x.query = completionOf(cmd)
	err := x.with(cmd.Context(), args[0], func(ctx context.Context, on target) (err error) {
		schemas, unlock := x.lock(ctx)
		defer unlock()
		found, err = x.suggestStep(schemas, on.interfaces, args[1:])
		return err
	})
	return suggestions(found, err), noFiles
}

// suggestStep suggests what can follow args, the steps of the call so far.
func (x *caller) suggestStep(schemas *dynamic.Schemas, interfaces []types.Branded, args []string) (found []string, err error) {
	if len(args) == 0 || begins(args[len(args)-1]) {
		args = append(args, "") // the method to suggest
	}
	steps, err := parseSteps(args)
	if err != nil {
		return nil, err
	}
	var m dynamic.Method
	for i, s := range steps {
		if i > 0 && !s.isSame {
			if _, interfaces, err = schemas.Capability(m, s.path); err != nil {
				return nil, err
			}
			if len(interfaces) == 0 { // The schema says only that it is a Capability.
				interfaces = x.ofFile
			}
		}
		if s.method == "" {
			return suggestMethods(schemas, interfaces)
		}
		if m, err = schemas.Method(interfaces, s.method); err != nil {
			return nil, err
		}
	}
	fields, err := schemas.Capabilities(m.Results)
	for _, f := range fields {
		found = append(found, suggestion("."+f.Name, "call a method of this result"))
	}
	found = append(found, suggestion("+", "call another method of the same object"))
	if hasParams := args[len(args)-1] != steps[len(steps)-1].method; hasParams || err != nil {
		return found, err
	}
	signature, err := schematext.Signature(&schemas.Nodes, m)
	return cobra.AppendActiveHelp(found, visible(m.MethodName+" "+signature)), err
}

func suggestMethods(schemas *dynamic.Schemas, interfaces []types.Branded) (found []string, err error) {
	methods, err := schemas.Methods(interfaces)
	for _, m := range methods {
		signature, err := schematext.Signature(&schemas.Nodes, m)
		if err != nil {
			return nil, err
		}
		found = append(found, suggestion(m.MethodName, signature))
	}
	return found, err
}

// completeFlags registers completions for the flags of all commands: for files and folders, and for fixed values.
func completeFlags(cmd *cobra.Command) {
	file := cobra.FixedCompletions(nil, cobra.ShellCompDirectiveDefault)
	folder := cobra.FixedCompletions(nil, cobra.ShellCompDirectiveFilterDirs)
	values := func(all ...string) cobra.CompletionFunc { return cobra.FixedCompletions(all, noFiles) }
	for name, complete := range map[string]cobra.CompletionFunc{
		"schema": file, "key": file, "gossip-key": file, "allow": file, "trace": file, "report": file,
		"http-token": file, "http-cert": file, "http-key": file, "http-client-ca": file,
		"two-party-cert": file, "two-party-key": file, "two-party-client-ca": file, "tls-ca": file, "tls-cert": file, "tls-key": file,
		"data": folder, "import-path": folder, "via": completeBy(suggestMembers),
		"config":     cobra.FixedCompletions([]string{"toml"}, cobra.ShellCompDirectiveFilterFileExt),
		"log-format": values("text", "json"), "log-level": values("debug", "info", "warn", "error"), "until": values(stateNames...),
	} {
		if cmd.Flags().Lookup(name) != nil {
			_ = cmd.RegisterFlagCompletionFunc(name, complete) // It fails only for unknown flags.
		}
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
