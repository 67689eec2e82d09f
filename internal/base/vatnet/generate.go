package vatnet

//go:generate sh -c "cat ../../../transport/vatnet.capnp go.annotations > vatnet.capnp"
//go:generate sh -c "go run ../../../cmd/vatgen compile -o- vatnet.capnp | go tool capnpc-go"
