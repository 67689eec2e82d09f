package web

import (
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	"github.com/vatwork/vatwork/internal/testutil/all"
	"github.com/vatwork/vatwork/internal/testutil/all/parts"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/web/internal/libraryapi"
)

// TestInterfaceFor finds interfaces by the types of their references. Some have other names in Go.
func TestInterfaceFor(t *testing.T) {
	for _, tt := range []struct {
		of   ref.Object
		want string
	}{
		{libraryapi.Book{}, "Book"},
		{libraryapi.BookShelf{}, "Shelf"},
		{libraryapi.BookShelfURLLabel{}, "Label"},
	} {
		if got, err := interfaceFor(tt.of, libraryapi.RegisterSchema); err != nil || got.name != tt.want {
			t.Errorf("%T: got %+v, %v, want %s", tt.of, got, err, tt.want)
		}
	}
	const want = "libraryapi.ShopDesk could be "
	if _, err := interfaceFor(libraryapi.ShopDesk{}, libraryapi.RegisterSchema); err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("ShopDesk: got %v, want %s…", err, want)
	}
}

// TestTypeArguments finds the types of the schema for the type arguments of a reference.
func TestTypeArguments(t *testing.T) {
	for _, tt := range []struct {
		of   ref.Object
		want types.Kind // of the values
	}{
		{all.Store[string, string]{}, types.Text},
		{all.Store[string, []byte]{}, types.Data},
		{all.Store[string, []int64]{}, types.List},
		{all.Store[string, []parts.Color]{}, types.List},
		{all.Store[string, parts.Lamp]{}, types.Interface},
		{all.Store[all.Pair[string, []byte], all.Pair[string, all.Pair[parts.Lamp, []string]]]{}, types.Struct},
		{all.Store[string, ref.Any]{}, types.Any},
		{all.Store[string, ref.Ref]{}, types.Capability},
	} {
		methods, err := interfaceFor(tt.of, all.RegisterSchema)
		if err != nil {
			t.Errorf("%T: %v", tt.of, err)
			continue
		}
		get, err := methods.method("get")
		if err != nil {
			t.Errorf("%T: get: %v", tt.of, err)
			continue
		}
		if got := get.results.Node.Fields[0].In(get.results); got.Kind != tt.want {
			t.Errorf("%T: get returns %+v, want the kind %v", tt.of, got, tt.want)
		}
	}
	const want = "the schema has no type github.com/vatwork/vatwork/web/internal/libraryapi.Everything"
	if _, err := interfaceFor(all.Store[string, libraryapi.Everything]{}, all.RegisterSchema); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Store of Everything: got %v, want %s…", err, want)
	}
}
