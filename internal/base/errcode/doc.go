// Package errcode adds the details to errors that travel with an exception: a vat.ErrorCode, for the packages below
// package vat, and the part of the text that only cluster members and logs get, such as the address of a database.
//
// The runtime's errors follow these rules:
//
//   - Quote another error with %w or Errorf. Otherwise outsiders see its private part.
//   - Pass a key or an actor's name as a Name, and a panic's value through PanicValue. Other vats pass results on unread, so put
//     neither into results without asking isMembersCall.
//   - Log text that a caller can choose through syncutil.LimitRepeats or syncutil.CutLong.
//   - Give a refusal the code NotRun, with the session's Call.Refuse, or with Refused around a method.
//   - If code reacts to an error, give the error a type, or a code if it crosses the wire. Don't match its text. The few texts that
//     other processes match are in texts.go, and a test pins them.
package errcode
