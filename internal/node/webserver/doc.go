// Package webserver has the web servers of a node, for the live page, health checks and metrics, and their certificates.
package webserver
