// Package older has the code for the older version of the schema.
package older

//go:generate go run ../../../cmd/vatgen shop.capnp
