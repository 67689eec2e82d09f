// Package serving has a small service of four processes, written once with Vatwork's nodes and once with grpc-go, both with TLS.
//
// A client asks the front end for a report. That has the store open a source, and picks a worker. The worker loads 4 KiB from the
// source, and streams the report's items straight to the client. Vatwork does that with two handoffs. With gRPC, the front end returns
// a ticket with two addresses, and the client calls the worker.
package serving
