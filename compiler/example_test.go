package compiler_test

import (
	"fmt"
	"log"

	"github.com/vatwork/vatwork/compiler"
)

func ExampleConfig_Compile() {
	config := compiler.Config{ReadFile: func(string) ([]byte, error) {
		return []byte("@0x9d2b6f0c7a31e846; interface Greeter { greet @0 (name :Text) -> (greeting :Text); }"), nil
	}}
	result, err := config.Compile("greeting.capnp")
	if err != nil {
		log.Fatal(err)
	}
	nodes, _ := result.Request.Nodes()
	for i := range nodes.Len() {
		name, _ := nodes.At(i).DisplayName()
		fmt.Println(name)
	}
	// Output:
	// greeting.capnp
	// greeting.capnp:Greeter
	// greeting.capnp:Greeter.greet$Params
	// greeting.capnp:Greeter.greet$Results
}
