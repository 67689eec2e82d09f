// Package errcode adds the details to errors that travel with an exception: a vat.ErrorCode, for the packages below
// package vat, and the part of the text that only cluster members and logs get, such as the address of a database.
package errcode
