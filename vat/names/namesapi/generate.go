package namesapi

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- names.capnp | go tool capnpc-go"
