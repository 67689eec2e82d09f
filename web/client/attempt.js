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

const lostCalls = new WeakMap() // from a "disconnected" error to the last call that failed with it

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
  isDirect // its target is the reference itself, so its error can't be that of an earlier call or of map()
  error // if it is lost
  promise

  constructor(source, args, send) {
    this.source = source
    this.passed = args.flatMap(x => sources.get(x) ?? [])
    if (currentAttempt) {
      this.hasCallback = containsCallback(args)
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
      this.source.noteSuccess()
      return value
    }, error => {
      const isLost = error?.code === "disconnected"
      this.#advance(isLost ? "lost" : "finished")
      if (isLost) {
        this.error = error
        lostCalls.set(error, this)
      }
      throw error
    })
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

/** Reports whether value contains a function, an RpcTarget or a WritableStream. */
function containsCallback(value, seen = new Set()) {
  if (Object(value) !== value || ArrayBuffer.isView(value) || value instanceof RpcStub || seen.has(value)) {
    return false
  }
  seen.add(value)
  return typeof value === "function" || value instanceof RpcTarget || typeof value.getWriter === "function" ||
    Object.values(value).some(x => containsCallback(x, seen))
}

/** Returns a view of stub that records its calls. stub is source's object, the promise of call, or a property of either. */
export function observe(stub, source, call) {
  const start = (args, send) => {
    const next = new Call(source, args, send)
    next.isDirect = !call && send === stub
    if (!call?.hasCallback) {
      currentAttempt?.calls.delete(call)
    }
    currentAttempt?.calls.add(next)
    return observe(next.promise, source, next)
  }
  return new Proxy(stub, {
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
}
