// retry only sees what its function returns. This module observes the calls on references from connect and live, so that retry can also cancel
// them, and knows which references have failed.
import { RpcPromise, RpcStub, RpcTarget } from "capnweb"

/** Maps each reference from connect or live to its Source. */
export const sources = new WeakMap()

// References and the promises of calls have the type "function", too.
export const isLocalFunction = f => typeof f === "function" && !(f instanceof RpcStub)

let ticks = 0

/** Returns the time of a logical clock, which orders attempts, fetches and results. */
export const tick = () => ++ticks

/** The attempt whose function is running. JavaScript can't carry it across an await. */
export let currentAttempt

/** Runs f as part of an attempt, or outside of any if that is undefined. */
export function during(attempt, f) {
  const outer = currentAttempt
  currentAttempt = attempt
  try {
    return f()
  } finally {
    currentAttempt = outer
  }
}

const viewedCalls = new WeakMap() // from the promise of a call, or one of its fields, to that call
const lostCalls = new WeakMap() // from a "disconnected" error to the last call that failed with it

/** Returns the call that promise belongs to, or else the one that has failed with error. */
export const findCall = (promise, error) => viewedCalls.get(promise) ?? lostCalls.get(error)

/** Resolves to the error of promise if that is "disconnected". It reads a field that doesn't exist, which runs no method and transfers no result. */
const lossOf = promise => promise.vatwork.then(() => undefined, error => error?.code === "disconnected" ? error : undefined)

/** An Attempt is one run of retry's function. It records the calls that the function makes before its first await. */
export class Attempt {
  began = tick()
  calls = new Set() // only the last call of each pipeline
  waiters = [] // of the calls that were made without a connection
  #result

  async run(f) {
    this.#result = during(this, f)
    // Calling then at once marks a call as awaited before its reference can be disposed.
    return this.#result instanceof RpcPromise ? this.#result.then() : this.#result
  }

  /** Cancels the unfinished calls. Those that wait for a connection are never sent. */
  cancel() {
    this.waiters.forEach(waiter => waiter.reject(new Error("the call was canceled before it was sent")))
    this.calls.forEach(call => call.cancel())
    if (this.#result instanceof RpcPromise) { // It may be a call on a plain reference.
      this.#result[Symbol.dispose]?.()
    }
  }

  /** Cancels the unfinished calls that have a callback. */
  unsubscribe() {
    this.calls.forEach(call => call.hasCallback && call.cancel())
  }

  /** Returns the calls that failed as "disconnected". The attempt's error also identifies one that was made after an await. */
  lostCalls(error) {
    return [...this.calls, lostCalls.get(error)].filter(call => call?.state === "lost")
  }
}

/** A Call is a call on a reference from connect or live, or on the promise of another Call. */
class Call {
  began = tick()
  state = "started" // then "awaited", and finally "finished", "lost" or "canceled"
  source
  passed // the sources of its arguments
  hasCallback = false // is set only during an attempt
  isRepeatable = false // It has failed without an outcome.
  head // the first call of its pipeline, unless it is that itself
  promise
  #inputs // the calls whose errors it inherits: its head, and those in its arguments
  #otherInputs // the promises in its arguments that belong to no Call
  #traced

  constructor(source, previous, args, send) {
    const references = referencesIn(args)
    this.source = source
    this.passed = references.flatMap(x => sources.get(x) ?? [])
    this.head = previous?.head ?? previous
    this.#inputs = [this.head, ...references.map(x => viewedCalls.get(x))].filter(Boolean)
    this.#otherInputs = references.filter(x => x instanceof RpcPromise && !viewedCalls.has(x))
    if (currentAttempt) {
      this.hasCallback = references.some(x => !(x instanceof RpcStub))
      args = args.map(x => isLocalFunction(x) ? this.#guard(x) : x)
    }
    this.promise = send(...args)
    this.passed.forEach(source => source.noteUse())
  }

  get isRunning() {
    return this.state === "started" || this.state === "awaited"
  }

  cancel() {
    if (this.isRunning) {
      this.state = "canceled"
      this.promise[Symbol.dispose]?.()
    }
  }

  /** Awaits the call's promise or one of its fields, and records the outcome. */
  settle(promise) {
    this.#advance("awaited")
    return promise.then(value => {
      this.#advance("finished")
      this.#inputs = []
      this.source.noteSuccess()
      return value
    }, error => {
      const isLost = error?.code === "disconnected"
      this.#advance(isLost ? "lost" : "finished")
      this.isRepeatable = isLost || error?.code === "overloaded"
      if (isLost) {
        this.trace(error)
        lostCalls.set(error, this)
      }
      throw error
    })
  }

  /**
   * Finds out where a "disconnected" error began, and tells the sources. Only a call on the reference itself, with no failed argument, shows whether
   * that reference works. All inputs are asked at once, before the page can dispose of them. It resolves to this call's "disconnected" error, if any.
   */
  trace(knownError) {
    return this.#traced ??= Promise.all([
      knownError ?? lossOf(this.promise),
      ...this.#inputs.map(call => call.trace()),
      ...this.#otherInputs.map(lossOf),
    ]).then(([error, ...inherited]) => {
      if (!this.head && !inherited.some(Boolean)) {
        this.source.noteOutcome(this, error)
      }
      return error
    })
  }

  /** Returns the sources that this call and its inputs use. */
  usedSources() {
    const calls = new Set([this])
    calls.forEach(call => call.#inputs.forEach(input => calls.add(input)))
    return new Set([...calls].flatMap(call => [call.source, ...call.passed]))
  }

  #advance(state) {
    if (this.isRunning) {
      this.state = state
    }
  }

  /** Wraps a callback, so that values in flight don't reach it after a cancellation. They fail, or the sender would consider them handled. */
  #guard(callback) {
    return new Proxy(callback, {
      apply: (_, self, args) => {
        if (this.state === "canceled") {
          throw Object.assign(new Error("the page has unsubscribed"), { code: "disconnected" })
        }
        this.source.noteSuccess()
        return Reflect.apply(callback, self, args)
      },
    })
  }
}

/** Returns the stubs, promises, functions, RpcTargets and WritableStreams in value. */
function referencesIn(value, found = [], seen = new Set()) {
  if (typeof value === "function" || value instanceof RpcTarget || typeof value?.getWriter === "function") {
    found.push(value)
  } else if (value && typeof value === "object" && !ArrayBuffer.isView(value) && !seen.has(value)) {
    seen.add(value)
    const parts = value instanceof Map || value instanceof Set ? [...value] : Object.values(value)
    parts.forEach(x => referencesIn(x, found, seen))
  }
  return found
}

/** Returns a view of stub that records its calls. stub is source's object, the promise of call, or a property of either. */
export function observe(stub, source, call) {
  const start = (args, send) => {
    const next = new Call(source, call, args, send)
    if (!call?.hasCallback) {
      currentAttempt?.calls.delete(call)
    }
    currentAttempt?.calls.add(next)
    return observe(next.promise, source, next)
  }
  const view = new Proxy(stub, {
    get(_, property) {
      if (property === "map") {
        return f => start([], () => stub.map(f))
      }
      if (call && ["then", "catch", "finally"].includes(property)) {
        return (...handlers) => call.settle(stub)[property](...handlers)
      }
      const value = stub[property]
      return typeof property === "string" && value instanceof RpcPromise ? observe(value, source, call) : value
    },
    apply: (_, self, args) => start(args, stub),
  })
  if (call) {
    viewedCalls.set(view, call)
  }
  return view
}
