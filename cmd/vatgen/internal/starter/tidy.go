package starter

import (
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strings"
)

// Tidy runs the go commands that let the program in dir build. It prints them and their output to log.
func Tidy(dir string, log io.Writer) error {
	env, err := goCommand(dir, "env", "GOMOD", "GOWORK")
	if err != nil {
		return err
	}
	goMod, goWork, _ := strings.Cut(env, "\n")
	root := filepath.Dir(goMod)
	commands := [][]string{{"go", "mod", "tidy"}}
	if goWork != "" && goWork != "off" { // Go builds only the modules that a workspace lists.
		commands = append(commands, []string{"go", "work", "use", "."})
	}
	for _, args := range commands {
		line := strings.Join(args, " ")
		fmt.Fprintf(log, "Running %s\n", line)
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir, cmd.Stdout, cmd.Stderr = root, log, log
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("the program is written, but %q failed: fix the cause, and run that again in %s (%w)", line, root, err)
		}
	}
	if exists(filepath.Join(root, "vendor", "modules.txt")) { // That command would overwrite files.
		fmt.Fprintln(log, `The module has a vendor directory, so first run "go mod vendor".`)
	}
	return nil
}
