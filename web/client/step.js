// This module runs the function of a live reference, and finds out what it has called, what it owns, and whether it has succeeded.
import { RpcPromise, RpcSession, RpcStub } from "capnweb"
import { findCall, observe, sources, tick } from "./attempt.js"

export const notRun = "not run" // vat.NotRun

/**
 * Reports whether a failed call got through to its object. A node gives each error a reason, and refuses calls on a broken reference as not run.
 * So does a durable object whose database is down, but it marks its error.
 */
export const hasReachedObject = error => error.reason !== undefined && error.errorCode !== notRun || error.reachedObject === true

/** Reports whether error is the usual answer to Step.pin: errNoFunction in web/operation.go, or that of capnweb. */
const isPinned = error => /^(an object of Go is no function|'[^']*' is not a function)/.test(error?.message)

/**
 * Returns a promise that fails with error, like all calls on it. A rejected promise would do, except that each call on it that nobody awaits would be an
 * unhandled rejection, which ends Node.js. The calls of a lost session are not.
 */
export function broken(error) {
  return new RpcSession({ send() {}, receive: () => Promise.reject(error) }).getRemoteMain().broken()
}

let callsSent = 0 // on all connections
let uncounted = 0 // calls of map(), and uses of references that reconnect, whose calls may be sent later

/** Is called with each message that the page sends. */
export function noteSent(message) {
  if (message.startsWith('["push",["remap"')) {
    uncounted++
  } else if (message.startsWith('["push"')) {
    callsSent++
  }
}

/** Is called for each use of a reference that reconnects. */
export function noteUncounted() {
  uncounted++
}

/** A Step is one run of a function that was passed to live. It owns the result, unless the function has only borrowed that. */
export class Step {
  began = tick()
  result // as the function has returned it
  object // the result, which takes calls at once
  owner // the source that the result belongs to, if it is another's object or a field of that
  calls = "unknown" // "none", or "one" if the function has returned its only call's result
  failure // "refused" for overload, or "lost" as disconnected
  hasSucceeded = false
  replacing // a promise, while Source.#replace waits for another step
  stopReplacing // resolves that
  rejected // the latest such step that has failed
  awaitsUse = false // it is repeated at the reference's next use
  unreachableAt = 0 // the tick at which a call didn't get through to the object, unless a later one did
  isExplained = false // it was lost in a method, or in a traced call, which tells the parent itself if that is the cause
  hasAwaitedParent = false // so the result may be a copy of the parent's object, or of a field
  isLocal = false // the result is a value in the page, such as null or an object whose fields are references
  #owned = [] // undefined after release

  constructor(path, parent, parentObject) {
    const argument = observe(this.#lend(parentObject), parent)
    const ownerOf = result => result === argument ? parent : sources.get(result)
    const before = { callsSent, uncounted }
    try {
      const { result, isDuplicate } = watchDuplicates(() => path(argument))
      this.result = result
      this.isLocal = !(result instanceof RpcStub || result instanceof Promise)
      const isPromise = result instanceof RpcPromise
      const isField = isPromise && !result[Symbol.dispose]
      if (result instanceof RpcStub && !sources.has(result) && uncounted === before.uncounted) { // An async function returns no stub.
        if (callsSent === before.callsSent) {
          this.calls = "none"
        } else if (callsSent === before.callsSent + 1 && isPromise && !isField && result !== argument) {
          this.calls = "one"
        }
      }
      this.owner = isField && this.calls === "none" ? parent : ownerOf(result)
      this.object = result === argument ? parentObject : new RpcPromise(result) // The constructor would take over the parent's promise.
      if (result instanceof Promise) {
        result.then(value => {
          this.isLocal = !(value instanceof RpcStub)
          this.owner = ownerOf(value)
          if (!this.owner) {
            this.#own(this.object)
          }
        }, () => {})
      } else if (!this.owner && (isPromise || isDuplicate || !(result instanceof RpcStub))) { // Any other stub is borrowed.
        this.#own(this.object)
      }
    } catch (error) {
      this.object = broken(error)
    }
  }

  get hasRunNothing() {
    return this.calls === "none" || this.calls === "one" && this.failure === "refused"
  }

  /**
   * Pins the object, because a server that is short of memory releases results that nobody has awaited. Awaiting the object itself would release its
   * ID, which capnweb still sends when the object is an argument. The call that pins always fails, with the fetch's error if there is one. This
   * records the outcome, and passes the error to done.
   */
  pin(done) {
    this.object[""]("live").catch(error => {
      if (error?.code === "disconnected") {
        this.failure = "lost"
        const call = findCall(this.result, error)
        call?.trace(error)
        this.isExplained = Boolean(call) || hasReachedObject(error)
      } else if (error?.errorCode === notRun && error.code === "overloaded") {
        this.failure = "refused"
      } else {
        this.hasSucceeded = isPinned(error)
      }
      done(error)
    })
  }

  release() {
    this.stopReplacing?.()
    const owned = this.#owned
    this.#owned = undefined
    owned?.forEach(value => value?.[Symbol.dispose]?.())
  }

  /** Releases another step together with this one. */
  adopt(other) {
    this.#own({ [Symbol.dispose]: () => other.release() })
  }

  #own(value) {
    if (this.#owned) {
      this.#owned.push(value)
    } else {
      value?.[Symbol.dispose]?.()
    }
    return value
  }

  /** Returns a view of the parent's object. Awaiting it, or returning it from an async function, yields a copy, so the parent keeps its own. */
  #lend(object) {
    const then = (...handlers) => {
      this.hasAwaitedParent = true
      return new RpcPromise(Promise.resolve({ object })).object.then(copy => this.#own(copy)).then(...handlers)
    }
    return object instanceof RpcPromise ? new Proxy(object, { get: (_, property) => property === "then" ? then : object[property] }) : object.dup()
  }
}

/** Runs f, and reports whether its result is a duplicate that it has made. Afterwards, nothing tells a duplicate from its original. */
function watchDuplicates(f) {
  const { dup } = RpcStub.prototype
  const duplicates = new Set()
  RpcStub.prototype.dup = function () {
    const duplicate = dup.call(this)
    duplicates.add(duplicate)
    return duplicate
  }
  try {
    const result = f()
    return { result, isDuplicate: duplicates.has(result) }
  } finally {
    RpcStub.prototype.dup = dup
  }
}
