// Package topics tests subscriptions on simulated nodes, through the public API. Each scenario runs with Subscribe and
// SubscribeOneWay, for a subscriber on the publisher's node, a member, a client and a web page.
package topics
