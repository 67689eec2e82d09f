package web

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// TestPrivateErrors writes an error for a page, which must not read where the database is.
func TestPrivateErrors(t *testing.T) {
	err := fmt.Errorf("the room cannot be read: %w", errcode.Private(errors.New("no route to db1.internal")))
	if got := string(appendError(nil, err)); strings.Contains(got, "db1") || strings.Count(got, "the room cannot be read: (details withheld)") != 2 {
		t.Errorf("a page reads %s", got)
	}
}

// TestWrappedErrorType writes an error to which the name of an argument was added.
func TestWrappedErrorType(t *testing.T) {
	wrapped := fmt.Errorf("title: %w", error(errWork))
	for _, err := range []error{wrapped, refused(wrapped)} {
		if got := string(appendError(nil, err)); !strings.Contains(got, `"code":"overloaded"`) {
			t.Errorf("a page reads %s", got)
		}
	}
}
