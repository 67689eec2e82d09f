@0xd1b6a2c5f0e34a97;
# The vat network of Vatwork: everything that rpc.capnp leaves to the network.
#
# A connection carries, in the standard stream framing of Cap'n Proto, one Hello each way and then
# messages of rpc.capnp. No message of rpc.capnp is sent before the peer's Hello has been read. Whom a vat does
# not admit gets an Abort as its first message, and then the end of the connection.

struct VatId {
  # Who a vat is. The two members are separate name spaces: a plain name never equals a key.
  union {
    ed25519 @0 :Data;
    # The vat's Ed25519 public key, 32 bytes. Proven by the certificate of TLS 1.3.

    plain @1 :Text;
    # The name of a vat of plain mode (loopback and tests). Nothing proves it.
  }
}

struct Hello {
  # The first frame in each direction, sent at once by both sides.

  protocol @0 :UInt16;
  # Version of this vat network. 1 here; a peer that says another is refused.

  features @1 :UInt64;
  # Bits of Feature. What both sides have is in force on the connection; unknown bits are ignored.

  epoch @2 :UInt64;
  # Grows with each start of the vat: of two connections with one vat the newer epoch wins.

  vat @3 :VatId;
  # Who the sender is. Over TLS it must equal the key in the sender's certificate.

  name @4 :Text;
  # A name for people: logs and traces. Nothing is decided by it.

  addresses @5 :List(Text);
  # Where the sender listens, as in ToContact. A vat that introduces the sender to others tells them, if its directory does not
  # know better. Empty if the sender does not listen, or does not say.

  dialsOnly @6 :Bool;
  # The sender listens nowhere. So it is no new member of a cluster, and a peer that does not know it can refuse it at once.

  ticket @7 :Data;
  # Why a listener that does not know the sender should admit it. Only a dialer sends one, after TLS has proven the listener.
  # Nodes take the tickets of saved references. Empty: none.

  introduced @8 :Bool;
  # The sender dials to pick up a capability. A listener that admits such vats waits a moment for the Provide, which may
  # arrive later than this Hello. Only the Provide counts: this field proves nothing.

  clock @9 :UInt64;
  # With the feature permits: the sender's clock now, in nanoseconds from any origin. It never goes back or stands still.

  refusesIntroduced @10 :Bool;
  # The sender refuses guests that were introduced to it. So a vat proxies its capabilities for those whom it regards as guests.
}

enum Feature {
  # Bit positions in Hello.features.
  handoff @0;
  # Provide, Accept and Disembargo.context.accept, as rpc.capnp has them.
  keptResults @1;
  # Call.sendResultsTo.thirdParty with kept results (ToAwait.results), and early returns.
  forwardedContacts @2;
  # ToContact and ToComplete with forwards: as who is handed them, and as the host that checks them.
  callForwarding @3;
  # Call.sendResultsTo.thirdParty with ToAwait.nonce, Return.awaitFromThirdParty and ThirdPartyAnswer.
  resultsToYourself @4;
  # Call.sendResultsTo.yourself with Return.takeFromOtherQuestion. It is of level 1, but not every implementation has it.
  ownDialect @5;
  # A host returns a Provide, and a recipient addresses a Disembargo with context.accept to the promise. Where one side lacks
  # this, the words of rpc.capnp apply: a Provide gets no Return, and the Disembargo is addressed to the vine.
  callContext @6;
  # Call.params has a third pointer, to a CallContext. A vat that passes a call on passes that on with it.
  deadlockProbes @7;
  # The vat answers the interface Deadlocks.
  idempotencyKeys @8;
  # The vat deduplicates, forwards or refuses a call with the metadata "vatwork-idempotency-key", but never ignores the key.
  # Such a call is not sent to a vat without this feature.
  watches @9;
  # Calls of Watched have a limit of their own, and count for no limit of other calls, questions or answers.
  batches @10;
  # The vat answers the interface Batch.
  defaultForwarding @11;
  # NoOp.arrival. A vat forwards the calls that it passes on only between peers with this feature,
  # except for tail calls.
  mailboxLimits @12;
  # The vat answers Serving.limit.
  messageBudget @13;
  # Calls of Batch and calls with CallContext.isStreaming are limited only in bytes. They count for no limit of other calls,
  # questions or answers. A CapDescriptor with senderHosted may point to a Mailbox.

  drainTokens @14;
  # CallContext.drainTime. A method passes the token of its call on to the calls that it makes. A stopping vat serves calls
  # with a token, and refuses others. The vat also answers NoOp.drainStatus, whatever its target. From then on, the
  # caller's earlier calls have the token of that one.

  heartbeats @15;
  # If the peer's Hello has dialsOnly, the vat sends it something at least every three seconds. A heartbeat is a frame of
  # one segment with only a null pointer, which the peer drops.

  refusals @16;
  # An exception of any type may have the error code "not run". The vat removes the code before it passes an exception on as
  # the outcome of a method that has run, or of its tail call. Other peers get the code only with the type disconnected.

  lateForwarding @17;
  # The vat answers NoOp.redirect.

  tracking @18;
  # The vat answers NoOp.track and NoOp.trackAndCancel.

  bundles @19;
  # The vat reads Batch.bundle, in frames of up to 32 KiB.

  answerReserve @20;
  # Beyond its limit of open answers, the vat takes 4,096 more calls of NoOp and of the runtime's other interfaces.

  branches @21;
  # Obsolete: 40003adb had branches with leases. See permits.

  chains @22;
  # The ThirdPartyAnswer of a pipelined call can replace the handoff of its target: see ToAwait.namesTarget.

  largeMessages @23;
  # A message in Batch.deliver may have 12,288 bytes, in frames of up to 256 KiB, and one in Batch.bundle may have 4 capabilities.

  permits @24;
  # The vat keeps to CallContext.permit, and answers the methods of Narrowing for permits and branches.

  bundledItems @25;
  # Batch.bundle may have stream items. A capability that the vat describes without a Mailbox takes batches.
}

const abortIdle :Text = "idle";
# The reason of an Abort, of type disconnected, by which a vat ends a session in which neither side held anything when
# it was sent. The peer may have asked something meanwhile: that was not read, so it may ask again in a new session.
# Whoever sends it makes no new connection before the old one is closed.

struct CallContext {
  # What a caller's context has for the method. It is the third pointer of Payload in a Call, behind content and
  # capTable. Null: nothing.
  timeout @0 :UInt64;
  # How long the caller still waits, in nanoseconds. 0: without an end.
  metadata @1 :List(Text);
  # Keys and values in turn: at most 64 pairs, and 8 KiB in all.
  stream @2 :UInt32;
  # Names the streaming calls on a reference of the caller, if this is one of them or follows them. 0: neither.
  isStreaming @3 :Bool;
  # This is one of them. The call after it waits for its end. If it fails, the object refuses later calls with the same stream.
  originator @4 :Originator;
  # Who made the call, if the sender only passes it on. Null: the sender.
  drainTime @5 :UInt64;
  # The drain token: the work of a stopping vat has caused the call, and its stop lasts for this many nanoseconds at most. 0: no token.
  isIncidental @6 :Bool;
  # That work was admitted only because accepted work might have been waiting for it.
  isCallback @7 :Bool;
  # Only with isIncidental: a timer, a reminder or a Shutdown method has caused the call.
  account @8 :UInt64;
  # A random number for the outsider whose call the sender passes on, also by a tail call. If its directory lists the sender, the
  # receiver applies its limits for calls to each account. 0: none.
  implicitPairs @9 :UInt8;
  # How many pairs at the start of metadata the runtime has added. A vat removes them before it sends the call to a guest.
  continuesStream @10 :Bool;
  # The stream has earlier items. A reference to a name refuses the call after them if they have gone to another object.
  behind @11 :UInt32;
  # Of a one-way message: the stream whose waiting calls it must not overtake. 0: none.
  permit @12 :UInt64;
  # The sender's number for the permit that the call needs in order to run: see Narrowing. 0: none.
  permitEnd @13 :UInt64;
  # The permit's term lasts at least until the receiver's clock has this value: see Hello.clock.
  permitTerm @14 :UInt64;
  # The sender's number for that term.
}

struct Mailbox {
  # The mailbox that a capability leads to. It is the pointer of a CapDescriptor with senderHosted, which rpc.capnp leaves unused.
  # Null: the object's own capability and the default limits. A vat that doesn't know the mailbox sends a small count.
  id @0 :UInt64;
  # Equal for all capabilities of this vat that lead to the mailbox indirectly, such as narrowed ones. They share its limits.
  # 0: this is the object's own capability.
  count @1 :UInt32;
  bytes @2 :UInt32;
  # As in the results of Serving.limit.
}

struct Originator {
  # The receiver believes this only if its directory lists the sender. Otherwise it learns only that the sender is not the caller.
  id @0 :VatId;
  # Null: the sender can't name a vat, and then isProxy is true.
  name @1 :Text;
  # As in that vat's Hello.
  isProxy @2 :Bool;
  # That vat only passed the call on, too, and the caller is unknown.
}

struct ToContact {
  # ThirdPartyToContact: what the introducer tells the recipient. The introducer is the vat at the
  # other end of the connection on which this arrives.
  host @0 :VatId;
  # Whom to contact: the provider.
  addresses @1 :List(Text);
  # Where, each as "network!address". Empty where the introducer's directory knows the host and the recipient:
  # the recipient then asks its own. A vat that lacks the feature ownDialect always gets addresses.
  nonce @2 :Data;
  # 16 random bytes that name the introduction.
  mayForward @3 :Bool;
  # The host has the feature forwardedContacts, so the recipient may pass this on as it is, with one more
  # Forward, to a peer that has it too. Where it is false, he accepts, and provides anew.
  introducer @4 :VatId;
  # Forwarded: who made the introduction. Null where it is the vat at the other end of the connection.
  recipient @5 :VatId;
  # Forwarded: to whom the introduction was made, the first of those who passed it on. Else null.
  forwards @6 :List(Forward);
  # Forwarded: who passed it on to whom, oldest first, at most 8. The last is from the vat at the other end of the
  # connection to the vat at this end.
  ofCall @7 :Bool;
  # It stands for results of a call that are kept for the recipient, and that may not be there yet: then the Accept
  # returns no earlier than that call ends.
  isGuest @8 :Bool;
  # For the sender, the host is neither a member nor on the allowlist. Clients have no other way to know that.
}

struct Forward {
  # One vat has passed a contact on to another: the recipient of the introduction, or of the Forward before this one.
  to @0 :VatId;
  # To whom. It may accept then, and forward in its turn.
  signature @1 :Data;
  # By whoever passes it on: Ed25519, 64 bytes, over the concatenation of
  #   the 27 ASCII bytes "vatwork/1 forwarded contact",
  #   the host, the introducer: each as one byte (0: key, 1: plain name), one byte of length, and the key or name,
  #   the nonce: 16 bytes,
  #   who passes it on, and to: each as above.
  # Empty where the ids are plain: a plain vat has no key. Ids of one contact are all keys or all plain.
}

struct ToAwait {
  # ThirdPartyToAwait: whom to expect. What the introducer tells the provider, in a Provide, or in a Call whose
  # results go to a third party; and what it tells the caller whose call it has passed on to a third party, in a Return.
  # (rpc.capnp has ThirdPartyToContact in the Call; here the Call has this, for either kind of it.)
  recipient @0 :VatId;
  # Provide, Call: the vat that may accept, or to whom the call is answered; no other, whatever it knows.
  # Return: the vat that answers. A ThirdPartyAnswer counts from that vat, or from the introducer itself, which so
  # takes the call back: the third party cannot reach the caller, or is lost.
  nonce @1 :Data;
  # Provide: 16 bytes, equal to the ToContact's. Return: 16 bytes, equal to those of the Call that was passed on.
  # Call: the same, or empty, and then there are results.
  # With a nonce, the caller keeps its question to the introducer open until it has a ThirdPartyAnswer. So the callee may put
  # that off until it has a session with the caller, or has the results. A Finish before then cancels the call.
  # A caller that can't keep a ThirdPartyAnswer sends it back as unimplemented before its Finish, and the callee then answers
  # through the introducer.
  results @2 :List(KeptResult);
  # Call: the capabilities of the results that the recipient may accept. Else empty.
  addresses @3 :List(Text);
  # Call: where the recipient may be reached, as in ToContact. Return: the same, if the caller has no address,
  # and so has to dial. Else empty.
  obsoleteIsHeld @4 :Bool;
  isGuest @5 :Bool;
  # As in ToContact, about the recipient.
  omitsReturn @6 :Bool;
  # Call: the callee sends no Return resultsSentElsewhere, and both sides act as if it had.
  namesTarget @7 :Bool;
  # Call: the callee sets ToComplete.target. Return: the sender withholds the Resolve of the call's target.
  targetIsAnswer @8 :Bool;
  # Return with namesTarget: the target is the only result of the question targetId, for which this Return stands, too.
  targetId @9 :UInt32;
  # Return with namesTarget: that question, or else the sender's promise.
}

struct KeptResult {
  path @0 :List(UInt16);
  # Pointer fields from the root of the results to a capability.
  nonce @1 :Data;
  # 16 bytes, to be accepted as one of a Provide would be.
}

struct ToComplete {
  # ThirdPartyCompletion: what the recipient tells the provider, in an Accept; and what the vat that answers a call
  # tells the caller, in a ThirdPartyAnswer. Whoever cannot reach the caller tells the introducer, which tells the caller.
  introducer @0 :VatId;
  # Who made the introduction, or passed the call on. Nonces are unique for each introducer only.
  nonce @1 :Data;
  # As in the ToContact.
  recipient @2 :VatId;
  # Forwarded: as in the ToContact. Else null.
  forwards @3 :List(Forward);
  # Forwarded: as in the ToContact. The last is to the vat that sends this.
  target @4 :AnyPointer;
  # ThirdPartyAnswer after ToAwait.namesTarget: a CapDescriptor, senderHosted, of the object that has received the call. Else null.
}

interface Watched {
  # Every capability that a vat of this network hosts has this interface beside its own.

  untilBroken @0 () -> ();
  # Returns when the capability has broken for good, and then always with an exception that says why:
  # its object has stopped. Until then the call waits, and costs nothing but its entry in the tables. That a
  # session on the way was lost makes the call fail as any other, so the caller learns of that too.
  # An object that never stops may answer unimplemented. A vat that has forwarded the call then keeps it open until its
  # session with the host ends.
}

interface Serving {
  # An object of this network has this interface, too. It is for health checks, and for callers that have waited in vain.

  check @0 () -> (busy :Text);
  # Returns at once if the object takes calls, however many wait for it. Fails if it has stopped, or if calls wait until it has
  # started. Vats without this interface answer unimplemented, as soon as the object gets to the call.
  # busy says, for people, which method keeps the calls waiting. It is empty if none does for long.

  limit @1 () -> (count :UInt64, bytes :UInt64, begun :UInt32, isFree :Bool);
  # Returns at once how many one-way messages and streaming calls the object's mailbox holds, and how many bytes of their parameters.
  # A sender keeps no more than that in flight. 0, or an exception: unknown. begun changes when the object begins a call, or
  # finishes a message. isFree says that the object is idle, or runs a message that waits for no call.
}

interface Described {
  # An object of this network has this interface, too, if its vat tells schemas. It is for tools that call methods by name.

  interfaces @0 () -> (ids :List(UInt64));
  # The type ids of the interfaces that the object has, without superclasses.

  schema @1 (id :UInt64) -> (request :Data);
  # A CodeGeneratorRequest of schema.capnp, as a message in the standard stream framing, that has the node with the id. Fails if the vat
  # has none.

  # Method 2, isStreaming, is not declared, because it needs no schemas to be told. Its metadata vatwork-method has an interface id in
  # hexadecimal, a dot and an ordinal. It returns at once if that method is declared "-> stream", and otherwise is unimplemented.
}

interface Narrowing {
  # Every capability that a vat of this network hosts has this interface, too. The vat answers it in place of the object.

  narrow @0 (object :Capability, terms :Terms) -> (narrowed :Capability, host :Text, id :Text);
  # Returns another capability for the object, whose calls the vat checks. So are the calls on capabilities in their results. Calls on
  # capabilities in their parameters are not checked, but end with the others. host is the id of the vat, as text. id is a secret, for revoke.
  #
  # object is the capability that is called. If it is another one, the answer is unimplemented: a proxy has forwarded the call, and the
  # result would lead around that proxy.

  revoke @1 (host :Text, id :Text) -> ();
  # Fails all calls on the result of narrow, running ones included. Any capability of the vat takes this call, such as its bootstrap
  # capability in a new session. It fails if the vat is not host. An unknown id is confirmed once the permits of an earlier run have ended.

  # The other methods need the feature permits, and the target promisedAnswer 2^30 - 1.
  #
  # A call with a permit runs only until the permit's term ends, or until the permit is withdrawn or its session ends. Many permits share
  # a term. A vat that passes the call on, or makes a tail call for it, lends a permit that ends no later. No term has more than 14 seconds
  # left. The lender computes its end from a clock value that it has received, plus 99.9 % of the time since.
  #
  # A branch checks the capabilities that come through a narrowed one in the vat that hosts them (the host), for the vat that has
  # answered narrow (the parent). Its calls need the branch's permit. While that has lapsed, new ones wait.

  gate @2 (object :Capability, terms :Terms, permit :UInt64, end :UInt64, term :UInt64, isCallback :Bool) -> (narrowed :Capability);
  # To the host, which creates a branch if the permit has none. Returns object as the branch checks it. With isCallback, object is a
  # holder's capability that the host is about to get, and calls on it aren't restricted to the terms' methods.

  adopt @3 (object :Capability, permit :UInt64) -> (narrowed :Capability);
  # To the parent, for a capability that has come through a branch, and whose calls may leave the host. Returns it as the parent checks it.

  withdraw @4 (permit :UInt64, type :UInt16, reason :Text, code :Text) -> ();
  # To a borrower. Ends a permit with an exception. Returns once the permits that were lent on have been returned or have run out.

  renew @5 (terms :List(UInt64), used :List(UInt64), withdrawn :List(UInt64)) -> (clock :UInt64, unused :List(UInt64));
  # To a borrower, every 1.5 seconds, one at a time. The borrower first ends the withdrawn permits, and then extends the terms, whose
  # numbers are each followed by the new end. used has the permits that were sent since the last call. unused has those that the borrower
  # has forgotten, because no call, branch or loan uses them. Each list has up to 1,024 entries.

  finish @6 () -> ();
  # To the host, from a parent that is stopping. Returns once the calls on its branches have. From then on, calls need a drain token.

  revokeParent @7 (permit :UInt64) -> ();
  # To the parent, from a host whose operator has revoked a branch. Begins to revoke the narrowed capability, with all its branches.

  closing @8 (kept :List(UInt64)) -> ();
  # To a lender, before an Abort. The caller has ended all permits, and takes no more. kept lists those that other vats may still have.

  expose @9 (permit :UInt64) -> ();
  # To a lender. A call with the permit has gone to a vat that takes none. Unless the permit is returned, it counts for two more minutes.

  struct Terms {
    methods @0 :List(Method);
    # What may be called, at most 256. Empty: all. Watched, Serving, Described and Narrowing are always allowed, and Persistent never is.
    timeout @1 :UInt64;
    # Nanoseconds until the vat revokes the capability. 0: never.
    calls @2 :UInt64;
    # How many calls are allowed in all. 0: any number.
    callsPerSecond @3 :UInt32;
    # How many calls are allowed each second. 0: any number.
  }

  struct Method {
    interfaceId @0 :UInt64;
    ordinal @1 :UInt16;
    name @2 :Text;
    # For people, such as "View.status". Nothing is decided by it.
  }
}

interface Deadlocks {
  # A vat with the feature deadlockProbes answers this itself, if the call's target is a promisedAnswer. It need not wait for that answer.

  follow @0 (probe :UInt64, rank :UInt64, depth :UInt16, obsoleteWantsWaits :Bool, isBlocking :Bool, nominee :UInt64, fewest :UInt32)
      -> (isCycle :Bool, victim :UInt32, steps :List(Text), isComplete :Bool, waits :List(Wait), queue :UInt64, hasTurn :Bool,
          fewest :UInt32);
  # Follows what the answer's call waits for: the calls of its method or, if it is queued, of the method that has its object's turn.
  # probe is a random number for one search, and depth counts the methods so far. An object with queued calls has a random rank. The
  # search ends at the queue of an object with a higher one, and has found a cycle at the one with this rank. That object's vat chooses
  # victim, which the others pass back if their calls still wait. steps names the methods from here on, for people.
  #
  # The prober decides by waits whether a call may fail. isBlocking says that all waits so far were blocking. A nominee other than 0
  # is a rank: the search passes higher ranks, follows only blocking waits, and ends at the nominee's queue, which then searches with
  # its own rank as the nominee.
  #
  # waits has the waits from here on, last to first, and isComplete is always set with isCycle. queue is the rank of the queue
  # that holds the answer's call, or 0 if the call runs. hasTurn says that it runs, and keeps later calls on its object waiting.
  #
  # A probe with the highest possible rank comes from a sender that waits for room in a mailbox, and has found a cycle when it is
  # back at that sender. No call fails. Instead, the waiting senders with the fewest messages in flight may send more. In the
  # parameters, fewest is the minimum so far. In the results, it is that of the whole cycle, or 0xffffffff if no more room is needed.
  # 0 means unknown, and then the prober makes room itself. The upper half of such a probe's id is its sender's priority. It may
  # end at a waiting sender with a higher one, which then probes at once if the lowest bit of the id is set.

  struct Wait {
    isBlocking @0 :Bool;    # The method can't proceed meanwhile.
    isCancelable @1 :Bool;  # The program may cancel it at any time, without the method's caller.
    isInherited @2 :Bool;   # It ends when the previous wait of the cycle does.
    timeout @3 :UInt64;     # Nanoseconds until it expires. 0: never.
    queue @4 :UInt64;       # As in the results, for the awaited call.
  }
}

interface Batch {
  # A vat with the feature batches answers this itself, if the call's target is one of its own objects. If the target is a promise,
  # is narrowed, or forwards calls, it answers unimplemented. So an empty batch asks whether an import takes batches.

  deliver @0 (messages :Data) -> (failures :List(Failure), obsoleteIsExact :Bool, isUnstored :Bool);
  # Calls methods of the object in order, drops their results, and returns when all have returned. A failure doesn't affect the later
  # ones. There are at most 256 messages. Each has a header with three little-endian numbers: the interface id in 8 bytes, the method
  # id in 4, and a length in 4. The parameters follow, as one segment of that length, without capabilities. It has from 8 to 1,024 bytes,
  # or more with the feature largeMessages.
  # If this call belongs to a stream (see CallContext), so do its messages, and it fails with the first of them that fails.
  # isUnstored says that a durable object has run one of these items without a write. A single such item has the same results.
  #
  # The messages get the metadata of their batch, which must have no idempotency key. The last detail of a stream's exception has the
  # id passedDetail, and one byte: how many messages have succeeded. It is left out for 0.

  const passedDetail :UInt64 = 0xb7a3d04c91e6f258;

  bundle @1 (entries :Data) -> ();
  # No object has this method. With the feature bundles, its Call opens no question, and stands for the Calls and Returns of many
  # one-way messages. docs/contributing/wire.md has the format.

  struct Failure {
    interfaceId @0 :UInt64;
    methodId @1 :UInt16;
    type @2 :UInt16;           # as in Exception of rpc.capnp
    reason @3 :Text;           # at most 1,024 bytes
    details @4 :List(Detail);
    number @5 :UInt16;         # of the message in its batch, from 1
  }

  struct Detail {
    id @0 :UInt64;
    data @1 :Data;             # at most 1,024 bytes
  }
}

interface NoOp {
  # Nobody has this interface. A caller whose calls are about to take a shorter way calls nothing the longer way, and when
  # that is answered (unimplemented, as a rule) knows that all that went before has been delivered.

  nothing @0 () -> ();

  arrival @1 () -> ();
  # Like nothing, for the calls that were pipelined on a forwarded call. The vat that runs the forwarded call answers it as
  # unimplemented at once, if that call has not returned. A vat that passes it on to any other target sends nothing instead.

  drainStatus @2 (isThorough :Bool, listsStranded :Bool, flushes :Bool, ending :Data, passed :Data)
      -> (count :UInt64, hasAccepted :Bool, dropped :UInt32, longLived :Data, unbegun :Data, finite :Data, subscribed :Data);
  # Says that the caller is stopping, and returns at once. Each Data lists questions of the caller, as little-endian UInt32s.
  #
  # count is 0xffffffffffffffff if the callee is stopping, too, and has work left. Otherwise it changes whenever a stopping callee
  # admits work. hasAccepted says that a stopping callee still has calls of the work that it accepted before its stop.
  #
  # longLived lists the methods that run until the caller cancels them. unbegun lists those that haven't begun, and so get the caller's
  # drain token. finite lists those of longLived that are delivering the rest of a closed topic, and subscribed those that run on only
  # because they have subscribed to a topic.
  #
  # With isThorough, the callee follows tail calls, and asks the next vat. With listsStranded, longLived and finite also list such calls
  # that the caller has forwarded, and whose callers haven't connected. Once flushes is set, too, finite omits each that has delivered
  # the backlog of that moment.
  #
  # ending lists the questions whose subscriptions the callee is to end. If one of these methods goes on afterwards, longLived no longer
  # lists it. Each first gets a second for its backlog, and dropped counts the values that this call has dropped. passed lists those whose
  # subscribers still answer: a closed topic without a backlog may wait for the messages that it has sent to them.

  redirect @3 () -> ();
  # Has an open answer as its target, and sendResultsTo.thirdParty with a nonce. It returns at once. Its sendResultsTo then applies to
  # the target's call, unless that has returned: the callee returns that call with resultsSentElsewhere, and announces it to the third
  # party. If that call's Finish has releaseResultCaps, it has crossed this Return. The third party then knows nothing of the
  # announcement, so the callee cancels the call.

  track @4 () -> ();
  # Has an answer as its target, and precedes that call's Finish. It returns once the call has returned or is canceled, both in this
  # vat and in all vats to which it was passed on. It fails if such a vat is lost first. Only the first one for an answer waits.

  trackAndCancel @5 () -> ();
  # Like track, but also cancels the call, even if pipelined calls need its results. If its target is an open call of track, it
  # cancels the call that is being tracked, and returns at once.
}

# What follows is for the Go code only.
using Go = import "/go.capnp";
$Go.package("vatnet");
$Go.import("github.com/vatwork/vatwork/internal/base/vatnet");
