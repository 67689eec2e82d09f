package strict

import "fmt"

// An Error names a file or folder that another user could change.
type Error struct {
	Path    string
	Problem string
	Remedy  string // a command
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s %s, so others than its owner could change the node's files; run: %s", e.Path, e.Problem, e.Remedy)
}

// Check returns an *Error if a user other than this one and root could change or replace the file
// or folder at path. It follows links, and checks all folders above the real path.
func Check(path string) error { return check(path, false) }

// CheckParent is like Check, for a folder in which a file will be created. Others may have files
// there, as in /tmp, if they cannot replace the files of this user.
func CheckParent(folder string) error { return check(folder, true) }

// An AccessError says who else has access to a secret.
type AccessError struct {
	Problem string
	Remedy  string // a command
}

func (e *AccessError) Error() string { return fmt.Sprintf("it %s: run: %s", e.Problem, e.Remedy) }
