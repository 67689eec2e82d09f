// Package archive exports and imports a store's durable objects and saved references. It implements "vatnode saved
// export", "import" and "remove-kind". A store is a [Folder] or a postgres.Database:
//
//	summary, err := archive.Export(ctx, postgres.New(pool, postgres.Options{Store: "rooms"}), file, nil)
//
// An export contains all of the store's secrets, including the private key for its saved references.
//
// # Format
//
// An export begins with the line "vatwork export 1", followed by records sorted by part and key. A record consists of
// the byte 'e' (or 'd' for an entry that was corrupt in the store), the part, the key's length, the key, the value's
// length, and the value. Numbers are unsigned varints. The file ends with the byte 'z' and the SHA-256 digest of
// everything before it. Equal stores produce identical exports.
package archive
