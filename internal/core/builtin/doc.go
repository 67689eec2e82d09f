// Package builtin has the table of the methods that the runtime calls for its own purposes. A method's row says how stops, limits,
// narrowed references and streams treat its calls, and how tools display them. Any other method is the program's.
//
// The table has every method of transport/vatnet.capnp, the methods that no schema declares, and those that revoke links. The runtime's
// services, such as the directory of names, add their long polls with [Declare].
package builtin
