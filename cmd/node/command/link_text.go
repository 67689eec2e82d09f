package command

import (
	"fmt"
	"regexp"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
	"github.com/vatwork/vatwork/saved"
)

const maxSecretFile = 64 << 10

// orFromFile returns an argument, or for "file:PATH" the line in that file, which keeps a secret off the command line.
func orFromFile(argument string) (string, error) {
	path, isFile := strings.CutPrefix(argument, "file:")
	if !isFile {
		return argument, nil
	}
	text, err := textfile.Read(path, maxSecretFile)
	if err != nil {
		return "", err
	}
	line := strings.TrimSpace(string(text))
	if line == "" || strings.ContainsAny(line, "\r\n") {
		return "", fmt.Errorf("%s: want a file with one line", path)
	}
	return line, nil
}

// trimLink removes the spaces and the byte order mark around a link that was read from a file. It leaves other names unchanged.
func trimLink(name string) string {
	link, _, _ := transform.String(unicode.BOMOverride(transform.Nop), name) // It replaces what it can't decode.
	link = strings.TrimSpace(link)
	if strings.HasPrefix(link, saved.Scheme) {
		return link
	}
	return name
}

// linkSecret matches the secret of a link, even if the link is cut short, is escaped for a URL or JSON, or has lost its scheme.
var linkSecret = regexp.MustCompile(`(?i)vatwork(?::|%3A)[\w.-]*(?:\\*/|%2F)([\w-]{8,})|[\w-]{43}/([\w-]{22})(?:[^\w-]|$)`)

// hideSecrets removes links' secrets from an error message, because those get into logs. A message can quote any part of a
// misplaced argument, so this also searches args.
func hideSecrets(message string, args []string) string {
	for _, match := range linkSecret.FindAllStringSubmatch(strings.Join(args, " ")+" "+message, -1) {
		message = strings.ReplaceAll(message, match[1]+match[2], "SECRET")
	}
	return message
}
