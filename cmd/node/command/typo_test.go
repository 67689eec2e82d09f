package command

import (
	"bytes"
	"strings"
	"testing"
)

// TestMistypedCommands expects that an error blames the command, wherever its flags are, and a flag only if that is wrong.
func TestMistypedCommands(t *testing.T) {
	for line, says := range map[string]string{
		"member --data x":                  `unknown command "member"; did you mean members?`,
		"--data x member":                  `unknown command "member"; did you mean members?`,
		"--data=x --json member":           `unknown command "member"; did you mean members?`,
		"cal -I x counter add":             `unknown command "cal"; did you mean call`,
		"svaed list --data x":              `unknown command "svaed"; did you mean saved?`,
		"saved lst --data x":               `unknown command "lst"; did you mean list? (vatnode saved --help`,
		"saved --data x lst":               `unknown command "lst"; did you mean list? (vatnode saved --help`,
		"bench handof --for 1s":            `unknown command "handof"; did you mean handoff?`,
		"completion bsh --no-descriptions": `unknown command "bsh"; did you mean bash`,
		"export --data x":                  `unknown command "export"; did you mean saved export?`,
		"juggle --fast":                    `unknown command "juggle" (`,
		"saved --data x":                   "a command is missing: vatnode saved drop-index or",
		"--data x":                         "a command is missing (vatnode --help",
		"--json members":                   "--json has to follow the command, as in: vatnode members --json",
		"--verison":                        "unknown flag: --verison; did you mean --version?",
		"members --jsn":                    "unknown flag: --jsn; did you mean --json?",
		"--dta x members":                  "unknown flag: --dta; did you mean --data",
	} {
		var out, log bytes.Buffer
		if code := execute(t.Context(), strings.Fields(line), &out, &log); code != exitUsage || out.Len() > 0 || !strings.Contains(log.String(), says) {
			t.Errorf("vatnode %s: exit code %d, want %d and %q:\n%s%s", line, code, exitUsage, says, &out, &log)
		}
	}
}

// TestHelpOfMistypedCommand gets the parent's help, as scripts expect, and a hint.
func TestHelpOfMistypedCommand(t *testing.T) {
	for line, says := range map[string]string{
		"member --help": "did you mean members?", "saved lst -h": "did you mean list?", "--help member": "did you mean members?",
		"saved --help": "", "--help": "", "--help members": "", "members --help": "",
	} {
		var out, log bytes.Buffer
		code := execute(t.Context(), strings.Fields(line), &out, &log)
		if code != exitOK || !strings.Contains(out.String(), "Usage:") || !strings.Contains(log.String(), says) || says == "" && log.Len() > 0 {
			t.Errorf("vatnode %s: exit code %d, want help, and %q on standard error:\n%s", line, code, says, &log)
		}
	}
}
