// Package settings configures a program's node the same way as "vatnode run": from flags, environment variables and a
// TOML file. Most programs need only one call:
//
//	func main() {
//		node, err := vatwork.Start(ctx, settings.Parse(vatwork.Config{Name: "chat", Data: "data/chat"}))
//		...
//	}
//
// An operator can then run "chat --listen :4711 --gossip-key /etc/chat/gossip.key", set VATNODE_LISTEN and
// VATNODE_GOSSIP_KEY, or pass a --config file like this:
//
//	listen = ":4711"
//	gossip-key = "/etc/chat/gossip.key"
//
// Flags override the environment, which overrides the file, which overrides the program's defaults. "chat --help" lists
// the settings, and "chat --check" validates them.
//
// Flags that the program defines with package flag before calling [Parse] become settings too. Programs that use pflag
// or cobra call [Define] and then [Settings.Load] instead.
//
// # Kubernetes
//
// For a Service named vatnode or vatnode-http, Kubernetes sets variables such as VATNODE_PORT and
// VATNODE_HTTP_SERVICE_HOST in every pod. Load ignores these, and logs a message if one of them matches a flag such as
// --port.
package settings
