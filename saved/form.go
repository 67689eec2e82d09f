package saved

import (
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// A recipeForm converts recipes, or the values of a collection, from and to messages.
type recipeForm[R any] struct {
	read  func(message []byte) (R, error) // The recipe is valid as long as message does not change.
	write func(set func(R) error) ([]byte, error)
	copy  func(to, from R) error
}

// plainForm returns the form of a struct from vatgen.
func plainForm[R any, P interface {
	*R
	ref.Struct
}]() recipeForm[*R] {
	return recipeForm[*R]{
		read: func(message []byte) (*R, error) {
			x := new(R)
			return x, storeapi.Unmarshal(message, P(x))
		},
		write: func(set func(*R) error) ([]byte, error) {
			x := new(R)
			if set != nil {
				if err := set(x); err != nil {
					return nil, err
				}
			}
			return ref.Marshal(P(x))
		},
		copy: func(to, from *R) error {
			*to = *from
			return nil
		},
	}
}

func (f recipeForm[R]) blank() ([]byte, error) { return f.write(nil) }

// hasUnknownFields reports whether a message has data that got lost when it was read as recipe. Only writing it again
// reveals fields in nested structs, and in the padding between known ones.
func (f recipeForm[R]) hasUnknownFields(recipe R, message []byte) bool {
	again, err := f.write(func(to R) error { return f.copy(to, recipe) })
	return err == nil && !storeapi.IsKept(message, again)
}

// describe formats a message for the timeline of a simulation.
func (f recipeForm[R]) describe(message []byte) string {
	recipe, err := f.read(message)
	if err != nil {
		return fmt.Sprintf("(unreadable: %v)", err)
	}
	return fmt.Sprintf("%.200s", strings.TrimPrefix(fmt.Sprintf("%+v", recipe), "&"))
}
