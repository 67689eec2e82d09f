// Package guests lets programs into a node that know nothing but the URI of a saved reference, or that a member has
// introduced to one of its objects.
//
// A program with a URI shows a ticket in its Hello. So until the store has accepted the ticket, the program is only a connection in its
// handshake, for which package transport bounds places, bytes and time. Package saved makes tickets and checks them, and the node asks
// its [Door].
//
// A client that listens admits introduced programs in the same way, with a [ClientDoor]. [ClientLimits] has the limits of any client.
//
// [TwoParty] opens the listeners for programs that speak only plain Cap'n Proto RPC.
package guests
