import { test } from "node:test"
import { RpcPromise, RpcTarget } from "capnweb"
import { connect } from "../index.js"
import { failure } from "../reference.js"
import { Server } from "./server.js"

const nodeError = reason => Object.assign(failure("disconnected", reason), { reason })

/** A Host has the state of all folders. */
class Host {
  calls = []
  watchers = []
  generation = 0 // Incrementing it breaks all folders except the root, as the restart of another node does.
  isFull = false
  openError
  onProbe // delays the answer to a read of the field "vatwork"
  failures = 0 // how many more calls of flaky, mount or remote fail

  count(call) {
    return this.calls.filter(x => x === call).length
  }
}

class Folder extends RpcTarget {
  #host
  #name
  #generation

  constructor(host, name) {
    super()
    this.#host = host
    this.#name = name
    this.#generation = host.generation
  }

  #begin(call) {
    if (this.#name !== "root" && this.#generation !== this.#host.generation) {
      throw Object.assign(nodeError("the host has restarted"), { errorCode: "not run" })
    }
    this.#host.calls.push(call)
  }

  open(name) {
    if (this.#host.openError) {
      throw this.#host.openError
    }
    if (this.#host.isFull) {
      throw Object.assign(failure("overloaded", "full"), { errorCode: "not run" })
    }
    this.#begin("open " + name)
    return new Folder(this.#host, name)
  }

  /** Runs, but fails while a service that it needs is down. */
  mount(name) {
    if (this.#host.failures-- > 0) {
      throw nodeError("the disk is away")
    }
    return this.find(name)
  }

  /** Succeeds, but returns a broken folder while that folder's host is down. */
  remote(name) {
    const folder = this.open(name)
    if (this.#host.failures-- > 0) {
      folder.#generation = -1
    }
    return folder
  }

  get vatwork() {
    return this.#host.onProbe && new RpcPromise(this.#host.onProbe())
  }

  find(name) {
    return { folder: this.open(name) }
  }

  read() {
    this.#begin("read " + this.#name)
    return this.#name
  }

  ask(folder) {
    this.#begin("ask")
    return folder.read().catch(error => { throw Object.assign(error, { errorCode: undefined }) }) // A method's error never says "not run".
  }

  async flaky(show) {
    await show?.()
    if (this.#host.failures-- > 0) {
      throw failure("disconnected", "the object was reloaded")
    }
  }

  save() {
    return new Promise(() => {})
  }

  watch(watcher) {
    this.#begin("watch")
    this.#host.watchers.push((watcher.dup ? watcher : watcher.show).dup())
    return new Promise(() => {})
  }

  [Symbol.dispose]() {
    this.#host.calls.push("close " + this.#name)
  }
}

/** Runs a test with a reference to the root folder, which is still connecting. */
export function withFolders(name, f) {
  test(name, { timeout: 60_000 }, async t => {
    const host = new Host()
    const server = await new Server(new Folder(host, "root")).start()
    const original = WebSocket.prototype.send
    const send = t.mock.method(WebSocket.prototype, "send", function (message) {
      original.call(this, message.replace(/"vatwork-retry:[^"]*",/, "")) // Only a node knows idempotency keys.
    })
    const root = connect(server.url)
    t.after(() => { root[Symbol.dispose](); return server.stop() })

    /** Returns how many calls of a method the page has sent and not released. A node cancels a released call. */
    const running = method => {
      const sent = send.mock.calls.filter(call => call.this.url).map(call => call.arguments[0]) // The server's sockets have no URL.
      const pushes = sent.filter(message => message.startsWith('["push"'))
      return pushes.filter((message, i) => message.includes(`"${method}"`) && !sent.includes(`["release",${i + 1},1]`)).length
    }
    /** Waits until earlier messages have been handled on both sides. */
    const flush = async () => {
      await root.read()
      await new Promise(wake => setTimeout(wake))
      await root.read()
    }
    await f({ server, root, host, running, flush })
  })
}
