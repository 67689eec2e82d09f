// Package dashboard serves a live web page about a node: its cluster, its vat, durable objects, references and handoffs. For that,
// nodes also tell each other what they see.
//
//	p := dashboard.New(dashboard.Config{Name: "carol", ...})
//	...
//	p.Start(v, member)
//	http.Serve(listener, p)
//
// The server writes all HTML. A browser gets each page once, and then the changes as server-sent events, which
// htmx puts in place. So the links and forms of a page also work without any script. page.js only notices a node that hangs or has
// restarted, and keeps new handoffs from displacing the diagram that is being read.
//
// An actor that its own node has published appears under that name, also in other nodes' diagrams: see published.go. A method has
// its name if a node has its schema.
//
// Identical running calls, such as a crowd's subscriptions, share one row with their count. A reference to a durable
// object shows the grant that it leads through, and a search finds the grant's name. The view of durable objects lists
// each store's kinds, nodes and shards, and each node's active objects, undelivered messages and most overdue reminder.
// A search there asks the node of one object, which reads it from the database each second, and doesn't activate it. The figures are a few seconds old. Of a node that hides its activity, it shows only the
// kinds and shards.
//
// # Reading the code
//
// Start with page.go, which lists the views. Each has a function for its data, in cluster.go, vat.go, actors.go, objects.go,
// references.go or handoffs_view.go, and a template. In live.go, serve sends them to browsers. Views read the latest sample, which sampler.go
// takes each second. It includes what others.go has asked other members. Their questions reach insight.go. Package handoffs rebuilds handoffs
// and their chains of calls from messages, and handoffs_words.go explains each message.
//
// # Cost
//
// While nobody has the page open, it only records handoffs and panics, and pauses if there are many handoffs: see recorder.go. While somebody does, it measures
// each call, and renders the page again every second. The view of durable objects measures no calls. It shows what the nodes keep in memory
// for their metrics, and reads the database only for failing reminders, as a scrape does, and for the keys of the reminders that it lists.
// It searches each shard's reminders of the next hour once for failed ones, and then reads only while some are overdue.
//
// # Other members
//
// While a window shows the cluster, durable objects, references or handoffs, its node asks other members about these once a second: see
// insightapi. In a cluster with more than 32 others, it asks only 32, because it has to connect to each of them. The page says how many are left out, and
// searching for a member includes it. A member that was asked measures its sessions for 10 seconds. If it was asked about handoffs and has
// fewer than 10,000 calls a second, it also taps all messages. Before it is asked, a node that serves no page records only the outcomes of
// the handoffs that it receives or hosts. An answer has at most 256 entries in each list, and 20 chains. So to see all holders of an object,
// open the dashboard of its node. Other members' records appear a moment after the page was opened.
//
// With hundreds of handoffs a second, a node records only a sample. It always counts those that it receives, and keeps the slow and
// failed ones.
//
// # Safety
//
// Visitors need the token or a client certificate. The page of handoffs shows the name that a client has given itself, in quotes after its ID. Names, errors and the answers of
// members are untrusted. Texts are truncated, html/template escapes them, and the content security policy allows only the scripts and
// styles in this package. Other web sites cannot read the page, or press its buttons: see guard.
package dashboard
