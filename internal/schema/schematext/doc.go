// Package schematext writes compiled schemas in the schema language, as the command "vatnode describe" prints them.
//
// Schemas may come from a peer, and any read can fail. So all unexported functions fail like [types.Fail].
package schematext
