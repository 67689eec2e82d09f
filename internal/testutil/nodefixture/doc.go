// Package nodefixture has the clients and services that the tests of the root package and of tests/node share.
package nodefixture
