package index

import (
	"fmt"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Definition is an index that the program declares.
type Definition struct {
	Name    string
	Version int64
	Keys    func(recipe []byte) ([]string, error) // returns encoded keys, and doesn't panic
}

// rows maps the keys of one object's rows and notices to their values. Only new notices have a value.
type rows map[string]string

// rowsOf returns the rows that an object should have. An index whose function fails gets a notice, and err reports one
// such failure.
func (k *Keeper) rowsOf(id, key string, recipe []byte) (all rows, err error) {
	all = rows{}
	for _, d := range k.Definitions {
		keys, failure := d.Keys(recipe)
		if failure != nil {
			err = fmt.Errorf("the index %q fails on the state of %q: %w", d.Name, string(k.Kind)+"/"+key, failure)
			all[k.Kind.ObjectNotice(d.Name, id)] = strings.ToValidUTF8(fmt.Sprintf("%.3000s", err), "\uFFFD")
		}
		for _, encoded := range keys {
			all[k.Kind.Rows(d.Name)+indexapi.Position(encoded, id)] = ""
		}
	}
	return all, err
}

func (k *Keeper) declares(name string) bool {
	return slices.ContainsFunc(k.Definitions, func(d Definition) bool { return d.Name == name })
}

// changes returns the entries that replace an object's rows and update its list, or none if the rows are the same.
func (k *Keeper) changes(id string, have, want rows) (entries []database.Entry, err error) {
	for key := range have {
		if _, stays := want[key]; !stays {
			entries = append(entries, database.Entry{Key: key})
		}
	}
	for key, value := range want {
		if _, exists := have[key]; !exists {
			entries = append(entries, database.Entry{Key: key, Value: []byte(value)})
		}
	}
	if len(entries) == 0 {
		return nil, nil
	}
	entry := database.Entry{Key: k.Kind.Lists() + id}
	if len(want) > 0 {
		var list storeapi.RowList
		for key := range want {
			list.Keys = append(list.Keys, []byte(key[len(k.Kind.All()):len(key)-len(id)]))
		}
		entry.Value, err = ref.Marshal(&list)
	}
	return append(entries, entry), err
}
