// Package archive exports and imports the objects by key and the saved references of a store. The commands "vatnode
// saved export", "import" and "remove-kind" use it. A store is a [Folder] or a postgres.Database:
//
//	summary, err := archive.Export(ctx, postgres.New(pool, postgres.Options{Store: "rooms"}), file, nil)
//
// An export has all secrets of the store, including the private key of its saved references.
//
// # Format
//
// An export begins with the line "vatwork export 1". Records follow, ordered by part and key. Each has the byte 'e', or
// 'd' for an entry that was damaged in the store, the part, the key's length, the key, the value's length, and the
// value. Numbers are unsigned varints. The byte 'z' and the SHA-256 digest of all earlier bytes end the file. Equal
// stores have identical exports.
package archive
