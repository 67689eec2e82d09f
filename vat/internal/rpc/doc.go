// Package rpc has the messages of rpc.capnp as Go values, for the three parts that work on them:
// the codec turns them into bytes and back, the session gives them their meaning, and the layer
// above the session fills in content.
//
// A message is one flat struct, so that a list of them needs no allocation for each. Its Kind says
// which fields have a meaning, and the codec leaves all others zero:
//
//	Unimplemented     Original
//	Abort             Exception
//	Bootstrap         ID (question)
//	Call              ID (question), Target, Method, Payload, ResultsTo, Await, AllowThirdPartyTailCall,
//	                  IsOnlyRef, Caller, Route, Hops
//	Return            ID (answer), Returns, Payload, Exception, Await, Target, OtherQuestion, two flags
//	Finish            ID (question), ReleaseResultCaps, LetBegin
//	Resolve           ID (the sender's export, or its answer with Target.OnAnswer), Cap or Exception
//	Release           ID (the receiver's export), Count
//	Disembargo        Target, Context, ID (of a loopback), Embargo (of an Accept)
//	Provide           ID (question), Target, Await
//	Accept            ID (question), Completion, Embargo
//	ThirdPartyAnswer  ID (answer, chosen by the sender), Completion, Cap
//	Unknown           Payload.Content, which is the whole message
//
// For example, a call of method 3 on the peer's export 7, without capabilities:
//
//	rpc.Message{Kind: rpc.Call, ID: 1, Target: rpc.Target{ID: 7},
//		Method: rpc.Method{Interface: 0xa1, Ordinal: 3}, Payload: rpc.Payload{Content: params}}
//
// # Hostile input
//
// The codec checks the form of what a peer sends, and refuses the message, which ends the session:
// unreadable pointers, unknown members of unions (except those that have an Unknown here), lengths
// of nonces, embargo ids, signatures and vat ids, and the number of capabilities, forwards and kept
// results. The messages that it accepts keep the limits that the comments here give.
//
// The session checks everything else: whether an id is in use, whether a message is allowed in the
// state of the entry that it names, and who may pick up what. So the codec has no state at all.
//
// # Ownership
//
// Nobody changes the strings and slices of a message after handing it over. A message that arrives
// belongs to the session. A message that a session sends is only lent to the codec. The turn that sends
// it may also list its content for release, so the codec must encode it before: see [Content].
package rpc
