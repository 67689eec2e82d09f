package indexapi

import (
	"regexp"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// The values of a collection are ordinary entries of their object, so every release removes, exports and imports them with
// it. Their keys are
//
//	MARKER NAME \0 KEY
//
// where KEY is from Encode. The marker can't occur in UTF-8. With an object's prefix, the longest key has the 100 bytes that a
// database.Database accepts.
const (
	collectionMarker = "\xff\xfe\xfd"

	MaxCollectionNameBytes = 15 // bytes in a collection's name; beyond: CollectionOf panics
	MaxCollectionKeyBytes  = 64
)

var collectionName = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)

// A Collection is the name of a collection.
type Collection string

func (c Collection) IsValid() bool {
	return len(c) <= MaxCollectionNameBytes && collectionName.MatchString(string(c))
}

// Prefix begins the keys of the collection's entries.
func (c Collection) Prefix() string { return collectionMarker + string(c) + "\x00" }

// ParseEntry splits the key of an object's entry. isInCollection is true only if all of it has the form above, so keys
// that a program has made by hand, such as hashes, don't count even if they begin with the marker.
func ParseEntry(entry string) (c Collection, key []any, isInCollection bool) {
	rest, hasMarker := strings.CutPrefix(entry, collectionMarker)
	if !hasMarker {
		return "", nil, false
	}
	name, encoded, _ := strings.Cut(rest, "\x00")
	key, _ = Decode(encoded)
	again, _ := Encode(key)
	return Collection(name), key, Collection(name).IsValid() && len(key) > 0 && again == encoded
}

// A Shape has the types of a key's parts.
type Shape []Type

// ShapeOf returns the shape of an encoded key.
func ShapeOf(key string) Shape {
	_, types := Decode(key)
	return types
}

// Check returns an error unless an encoded key has the shape, or, if isPartial is set, its first parts. Any other key
// would silently match nothing.
func (s Shape) Check(key string, isPartial bool) error {
	got, want := ShapeOf(key), s
	if isPartial {
		want = s[:min(len(got), len(s))]
	}
	if !slices.Equal(got, want) {
		return storeapi.Refuse(storeapi.InvalidArgument, "a key has the parts %v: want %v", got, s)
	}
	return nil
}

// Span returns the keys that q selects in a collection whose keys have a shape: those that are greater than after, and
// less than before.
func (q Query) Span(shape Shape) (after, before string, err error) {
	b, err := q.bounds()
	for _, key := range b.keys {
		if err == nil {
			err = shape.Check(key, true)
		}
	}
	return justBelow(b.from), b.to, err
}

// justBelow returns a string such that the keys of a collection are greater than it if they are at least from.
func justBelow(from string) string {
	if from == "" {
		return ""
	}
	head, last := from[:len(from)-1], from[len(from)-1]
	if last == 0 {
		return head
	}
	return head + string([]byte{last - 1}) + strings.Repeat("\xff", max(0, MaxCollectionKeyBytes-len(from)))
}

// CursorAt returns the value of After that resumes a query after an encoded key.
func (q Query) CursorAt(key string) string { return cursorOf(q.seed(), []byte(key)) }
