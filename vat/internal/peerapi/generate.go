package peerapi

//go:generate sh -c "go run ../../../cmd/vatgen compile -o- peerapi.capnp | go tool capnpc-go -structstrings=false"
