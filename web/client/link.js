import { RpcSession } from "capnweb"
import { Source, failure } from "./reference.js"
import { noteSent } from "./step.js"

// Times in milliseconds.
const handshake = 10_000 // the longest time for a new connection
const pause = 20_000 // until the server is asked again whether it is there
const answer = 5_000 // the longest time for an answer, if nothing else is on its way
const quick = 2_000 // the same after the network was away
const slowest = 16 // bytes in a millisecond, by the slowest line
const stable = 5_000 // a connection that lived longer was a good one
const patient = 10_000 // the longest pause between two attempts

const noSuchObject = "there is no such object" // the text of the 404 of a web.Handler

/** Returns the longest pause until the next attempt: a second, but a tenth of the time without a connection if that is longer. */
function longestPause(away) {
  return Math.min(Math.max(1000, away / 10), patient)
}

/** A Link keeps a connection to one of several URLs. Its source has the main object of the connection. */
export class Link {
  source
  #urls // the next attempt uses the first one
  #onChange
  #socket // the last one, until it is lost
  #transport // of #socket while it is open
  #leaving = new Set() // earlier sockets, whose servers are stopping, but still let calls finish
  #main
  #opened = 0 // when #socket was
  #failed = Date.now() // when the trouble began, if there is no good connection
  #timer // for the next thing to do
  #refusals = 0 // by servers, since the last connection
  #isRefused = false // by all servers
  #isClosed = false

  constructor(urls, options) {
    this.#urls = urls
    this.#onChange = options.onChange
    this.source = new Source({ ...options, onWait: () => this.#isRefused && this.#open() })
    globalThis.addEventListener?.("online", this.#wake)
    globalThis.document?.addEventListener("visibilitychange", this.#wake)
    this.#open()
  }

  close() {
    this.#isClosed = true
    globalThis.removeEventListener?.("online", this.#wake)
    globalThis.document?.removeEventListener("visibilitychange", this.#wake)
    this.#lost(this.#socket, "the reference was disposed")
    this.#leaving.forEach(socket => socket.close())
    clearTimeout(this.#timer)
    this.source.end()
  }

  #open() {
    this.#isRefused = false
    clearTimeout(this.#timer)
    this.#socket?.close()
    const url = new URL(this.#urls[0])
    url.searchParams.set("join", "") // The server may send a long message in parts: see Transport.
    const socket = new WebSocket(url)
    this.#socket = socket
    this.#timer = setTimeout(() => this.#lost(socket), handshake)
    socket.addEventListener("open", () => this.#begin(socket))
    socket.addEventListener("error", () => this.#lost(socket)) // Some versions of Node.js send no close event after it.
    socket.addEventListener("close", event => this.#lost(socket, event.reason))
  }

  #begin(socket) {
    if (socket !== this.#socket) {
      return
    }
    clearTimeout(this.#timer)
    this.#refusals = 0
    this.#timer = setInterval(() => this.#check(answer), pause)
    this.#opened = Date.now()
    this.#transport = new Transport(socket, reason => this.#lost(socket, reason), () => this.#lost(socket, "", true))
    this.#main = new RpcSession(this.#transport).getRemoteMain()
    this.source.object = this.#main
    this.#onChange?.(true)
  }

  /** Leads further calls to the next connection. If the server is only stopping, calls that run there may finish. */
  #lost(socket, reason, isStopping) {
    if (socket !== this.#socket) {
      return
    }
    const transport = this.#transport
    this.#socket = this.#transport = undefined
    if (!isStopping) {
      socket?.close()
    }
    clearTimeout(this.#timer)
    if (transport && Date.now() - this.#opened > stable) {
      this.#failed = Date.now()
    }
    this.#timer = setTimeout(() => this.#open(), Math.random() * longestPause(Date.now() - this.#failed))
    const url = this.#urls.shift()
    this.#urls.push(url)
    if (!transport) {
      this.#isClosed || this.#ask(url)
    } else {
      this.source.object = undefined
      const end = () => transport.end(failure("disconnected", "the connection was lost" + (reason ? ": " + reason : "")))
      if (isStopping) {
        this.#leaving.add(socket)
        socket.addEventListener("close", () => {
          this.#leaving.delete(socket)
          end()
        })
      } else {
        end()
      }
      this.#onChange?.(false)
    }
  }

  /**
   * Finds out whether the server has refused the page, which a WebSocket doesn't tell. Then the next server gets a chance at once. If all have
   * refused the page, the calls that wait fail, and the next call leads to the next attempt.
   */
  async #ask(url) {
    const post = credentials => fetch(url.replace(/^ws/, "http"), { method: "POST", credentials })
    // If the origin of the page is refused, only a request without cookies gets an answer from another host.
    const response = await post("include").catch(() => post("omit")).catch(() => undefined)
    const reason = await response?.text().catch(() => "")
    // A proxy may answer 404 while the server restarts. So once the page has been connected, only the server's own 404 counts.
    const isMissing = response?.status === 404 && (this.#opened === 0 || reason.includes(noSuchObject))
    if ((isMissing || [401, 403].includes(response?.status)) && !this.#socket && !this.#isClosed) {
      if (++this.#refusals < this.#urls.length) {
        this.#open()
        return
      }
      this.#refusals = 0
      clearTimeout(this.#timer)
      this.#timer = setTimeout(() => this.#open(), patient)
      this.#isRefused = true
      this.source.refuse(failure("refused", `the server refuses the connection: ${response.status} ${reason.trim() || response.statusText}`))
    }
  }

  /** Looks at the connection when the network is back, or when somebody looks at the page again. */
  #wake = () => {
    if (globalThis.document?.hidden) {
      return
    }
    if (this.#transport) {
      this.#check(quick)
    } else {
      this.#open()
    }
  }

  /**
   * Asks for a property, to see whether the connection still works. Anything that comes will do. The question can't overtake what the page has sent
   * before it, so that gets time, too.
   */
  async #check(patience) {
    const socket = this.#socket
    const transport = this.#transport
    const { heard, sent } = transport
    const lose = () => transport.heard === heard && this.#lost(socket, "the server does not answer")
    // Browsers slow down the timers of hidden tabs. After a late one, messages that came before it may still wait.
    let timer = setTimeout(() => { timer = setTimeout(lose, 0) }, patience + (sent - transport.arrived) / slowest)
    await this.#main.vatwork.catch(() => {})
    clearTimeout(timer)
    transport.arrived = sent
  }
}

/**
 * A Transport carries the messages of a session. A page sees a message only when all of it is there, so the server sends a long one in parts: these are
 * binary messages, and an empty text ends them. An empty text without parts says that the server is stopping.
 */
class Transport {
  sent = 0 // characters, so far
  arrived = 0 // how many of them the server has certainly got
  heard = 0 // messages and parts
  #socket
  #onAbort
  #messages = []
  #reader // that waits for the next message
  #error
  #parts = "" // of a long message, so far

  constructor(socket, onAbort, onStopping) {
    this.#socket = socket
    this.#onAbort = onAbort
    socket.binaryType = "arraybuffer"
    const decoder = new TextDecoder("utf-8", { ignoreBOM: true })
    socket.addEventListener("message", ({ data }) => {
      this.heard++
      if (typeof data !== "string") {
        this.#parts += decoder.decode(data)
        return
      }
      const message = this.#parts + data
      this.#parts = ""
      if (message === "") {
        onStopping()
        return
      }
      if (this.#reader) {
        this.#reader.resolve(message)
        this.#reader = undefined
      } else {
        this.#messages.push(message)
      }
    })
  }

  send(message) {
    noteSent(message)
    if (this.#socket.readyState === WebSocket.OPEN) { // Or a browser complains.
      this.sent += message.length
      this.#socket.send(message)
    }
  }

  receive() {
    return new Promise((resolve, reject) => {
      if (this.#messages.length > 0) {
        resolve(this.#messages.shift())
      } else if (this.#error) {
        reject(this.#error)
      } else {
        this.#reader = { resolve, reject }
      }
    })
  }

  /** Fails the calls of the session. */
  end(error) {
    this.#error = error
    this.#reader?.reject(error)
  }

  /** Is called when the session ends because of an error, which its calls get. */
  abort(error) {
    if (error instanceof Error) {
      error.code ??= "disconnected"
    }
    this.#onAbort(error?.message)
  }
}
