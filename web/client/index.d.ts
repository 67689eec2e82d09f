import type { RpcCompatible, RpcStub } from "capnweb"

export interface Options {
  /** How long a call waits for a connection, in milliseconds: 30,000 if it is not set. */
  timeout?: number
  /** How many calls can wait for a connection: 1,000 if it is not set. */
  limit?: number
  /** Is called with true for each new connection, and with false when it is lost. */
  onChange?: (isConnected: boolean) => void
}

/**
 * Returns a reference to the object at a URL, such as "/objects/store" or "wss://example.com/objects/store". It connects again by itself.
 *
 * A call that may have run when the connection was lost fails with an error whose code is "disconnected". It is never sent again.
 * Calls made without a connection wait for the next one. If the server refuses the page, for example because nobody is logged in, they fail
 * with the code "refused". To disconnect, dispose the reference.
 *
 * If several servers have the object, give a list of URLs. When a connection fails, the next attempt goes to the next one.
 */
export const connect: {
  // Without a type argument, the result fits any variable. To infer the type from the variable would take the compiler a minute.
  (url: string | URL | (string | URL)[], options?: Options): any
  <T extends RpcCompatible<T>>(url: string | URL | (string | URL)[], options?: Options): RpcStub<T>
}

/**
 * Returns a reference to what path returns, as in `live(store, store => store.open("plan.txt"))`.
 *
 * path runs now, for each new connection, and when the reference keeps failing as "disconnected" in retry or retryWithKey. If it just returns the
 * result of a single call on its argument, it is also repeated after an overloaded server has refused that call.
 */
export function live<Parent, Result>(parent: Parent, path: (parent: Parent) => Result): Awaited<Result>

/**
 * Runs f, and runs it again while it fails as "disconnected", as in `retry(() => poll.watch(show))`.
 *
 * The call may have run, so use retry only for subscriptions and idempotent calls. After a disconnect, it also repeats a call that was refused as
 * "overloaded" before it ran. It also subscribes again if the node had no memory for a value to the call's callback. Any other error ends it, and
 * so does a disposed reference. It backs off between attempts. Without a signal, it gives up after ten in a row that failed within five seconds.
 */
export function retry<Result>(f: () => Result, options?: {
  /**
   * Keeps retry trying until the signal is aborted. It then rejects with the signal's reason, and cancels the calls that f has made before its
   * first await.
   */
  signal?: AbortSignal | null | undefined
}): Promise<Awaited<Result>>

/**
 * Is like retry, but the call takes effect at most once, as in `retryWithKey(poll, poll => poll.vote(1))`. ref must lead to a durable object.
 *
 * Only calls on the argument of f have the idempotency key, so don't use ref itself in f. f may call each method once, with the same arguments
 * in every attempt, and a second call throws a TypeError. retryWithKey gives up after five minutes, including time that the device has slept.
 * The call may then have taken effect.
 */
export function retryWithKey<Ref, Result>(ref: Ref, f: (ref: Ref) => Result): Promise<Awaited<Result>>
