package setting

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"regexp"
	"strings"
	"syscall"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
)

// An Error says which settings are wrong, and what to do about each.
type Error struct{ problems []problem }

// A problem has the arguments of fmt.Errorf. The text has {Field} for each setting that it names.
type problem struct {
	text string
	args []any
}

// Errorf returns an *Error. It is like fmt.Errorf for a text with fields in braces.
func Errorf(text string, args ...any) error { return &Error{[]problem{{text, args}}} }

// Join returns one *Error with the problems of all, or nil if there are none. Other errors are dropped.
func Join(all ...error) error {
	joined := &Error{}
	for _, err := range all {
		if e, ok := errors.AsType[*Error](err); ok {
			joined.problems = append(joined.problems, e.problems...)
		}
	}
	if len(joined.problems) == 0 {
		return nil
	}
	return joined
}

// FieldName returns the name of a setting for Go programs.
func FieldName(field string) string { return "Config." + field }

// Error implements error. It uses the names for Go programs.
func (e *Error) Error() string { return e.Text(FieldName) }

var fieldInText = regexp.MustCompile(`\{[A-Z][A-Za-z]+\}`)

// Text returns a line for each problem. name returns what the reader calls a field.
func (e *Error) Text(name func(field string) string) string {
	lines := make([]string, len(e.problems))
	for i, p := range e.problems {
		text := fieldInText.ReplaceAllStringFunc(p.text, func(s string) string { return name(strings.Trim(s, "{}")) })
		lines[i] = fmt.Errorf(text, p.args...).Error()
	}
	return strings.Join(lines, "\n")
}

// Unwrap returns the causes.
func (e *Error) Unwrap() (causes []error) {
	for _, p := range e.problems {
		for _, arg := range p.args {
			if err, ok := arg.(error); ok {
				causes = append(causes, err)
			}
		}
	}
	return causes
}

// ofCluster maps fields of cluster.Config to fields of vatwork.Config.
var ofCluster = map[string]string{
	"Name": "{Name}", "Cluster": "{Cluster}", "Addresses": "{Listen}", "Bind": "{Gossip}", "Join": "{Join}", "Keys": "{GossipKey}",
}

// FromCluster turns a *cluster.ConfigError into an *Error. It returns all other errors unchanged.
func FromCluster(err error) error {
	if e, ok := errors.AsType[*cluster.ConfigError](err); ok && ofCluster[e.Field] != "" {
		return Errorf(ofCluster[e.Field]+": %w", Advice{e})
	}
	return err
}

// Advice is the text of a *cluster.ConfigError without the name of its field.
type Advice struct{ Of *cluster.ConfigError }

func (a Advice) Error() string { return a.Of.Advice }
func (a Advice) Unwrap() error { return a.Of }

// ExplainAddress adds to err what to do about an address on which the node cannot listen. It compares texts,
// because memberlist does not wrap its errors.
func ExplainAddress(setting, address string, err error) error {
	is := func(errno syscall.Errno) bool { return osutil.SaysErrno(err, errno) }
	_, isOther := errors.AsType[*cluster.ConfigError](err)
	switch {
	case isOther: // such as a file of keys that this user may not read
		return FromCluster(err)
	case is(syscall.EADDRINUSE) && strings.HasPrefix(address, "unix:"):
		return Errorf(setting+" %s: that file exists, or another process listens there: remove it, stop that process, or choose another path (%w)", address, err)
	case is(syscall.EADDRINUSE):
		return Errorf(setting+" %s is in use: another process listens there; stop it or choose another port (%w)", address, err)
	case is(syscall.EADDRNOTAVAIL):
		return Errorf(setting+" %s is no address of this machine (%w)", address, err)
	case is(syscall.EACCES):
		return Errorf(setting+" %s is not allowed to this user (%w)", address, err)
	}
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "listen" {
		return Errorf(setting+" %s: %w", address, err)
	}
	return err
}

// CheckModes returns an error if other users could change the file or folder at path. isLoose skips the check.
func CheckModes(setting, path string, isLoose bool) error {
	if path == "" || isLoose {
		return nil
	}
	if err := strict.Check(path); err != nil && !errors.Is(err, fs.ErrNotExist) { // Reading the file gives a better error.
		return Errorf(setting+": %w ({LooseModes} skips this check)", err)
	}
	return nil
}

// Named returns err with the names that an operator knows for settings.
func Named(err error, name func(field string) string) error {
	if e, ok := errors.AsType[*Error](FromCluster(err)); ok {
		return errors.New(e.Text(name))
	}
	return err
}
