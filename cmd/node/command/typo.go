package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Cobra parses the flags before it checks the arguments. So if it doesn't find the command, it blames a flag of the command that
// was meant, or prints the help of the wrong one. The functions here look at the command line again.

// explainCommand returns a better error than err, the result of Cobra for args, which has led it to cmd.
func explainCommand(cmd *cobra.Command, args []string, err error) error {
	unknown, isOfFlag := errors.AsType[*pflag.NotExistError](err)
	if !isOfFlag {
		return err
	}
	if !cmd.HasSubCommands() {
		return explainFlagAsParameter(cmd, args, err)
	}
	meant, word := followCommands(cmd.Root(), args)
	flag := unknown.GetSpecifiedName()
	switch {
	case word != "":
		return unknownCommand(meant, []string{word})
	case findFlag(meant, flag) == nil:
		return err
	case meant.HasSubCommands():
		return missingCommand(meant)
	}
	return fmt.Errorf("--%s has to follow the command, as in: %s --%[1]s", flag, meant.CommandPath())
}

// mistypedCommand returns an error if args name an unknown command.
func mistypedCommand(root *cobra.Command, args []string) error {
	if cmd, word := followCommands(root, args); word != "" {
		return unknownCommand(cmd, []string{word})
	}
	return nil
}

// followCommands returns the last command that args name, and the word after it if that should have been a subcommand.
func followCommands(cmd *cobra.Command, args []string) (_ *cobra.Command, unknown string) {
	for i := 0; i < len(args) && cmd.HasSubCommands(); i++ {
		if name, isFlag := strings.CutPrefix(args[i], "-"); isFlag {
			f := findFlag(cmd, strings.TrimPrefix(name, "-"))
			if !strings.Contains(name, "=") && (f == nil || f.NoOptDefVal == "") {
				i++ // the flag's value
			}
			continue
		}
		at := slices.IndexFunc(cmd.Commands(), func(c *cobra.Command) bool { return c.Name() == args[i] || c.HasAlias(args[i]) })
		if at < 0 {
			return cmd, args[i]
		}
		cmd = cmd.Commands()[at]
	}
	return cmd, ""
}

// findFlag returns a flag of cmd or of any command below it, or nil.
func findFlag(cmd *cobra.Command, name string) *pflag.Flag {
	f := cmd.Flags().Lookup(name)
	if f == nil && len(name) == 1 {
		f = cmd.Flags().ShorthandLookup(name)
	}
	for _, c := range cmd.Commands() {
		if f == nil {
			f = findFlag(c, name)
		}
	}
	return f
}

// nestedCommands returns a question that suggests the commands with the name typed two levels below cmd, or "".
func nestedCommands(cmd *cobra.Command, typed string) string {
	var like []string
	for _, parent := range cmd.Commands() {
		if slices.ContainsFunc(parent.Commands(), func(c *cobra.Command) bool { return c.Name() == typed }) {
			like = append(like, parent.Name()+" "+typed)
		}
	}
	return didYouMean("", like)
}
