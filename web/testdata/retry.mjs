// Tests retry and retryWithKey against two nodes: see retry_test.go.
import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { connect, live, retry, retryWithKey } from "../client/index.js"

const sites = process.argv.slice(2)
const unsupported = "the call can't have an idempotency key"
const control = async what => (await fetch(`${sites[0]}/control/${what}`)).text()

let faults = {}
let socket // the latest one
globalThis.WebSocket = class extends WebSocket {
  constructor(url) {
    super(url)
    socket = this
  }

  send(message) {
    super.send(faults.onSend?.(message) ?? message)
  }

  addEventListener(type, listener) {
    super.addEventListener(type, async event => {
      if (type === "open" && faults.onOpen) {
        await faults.onOpen()
      }
      if (type === "message" && faults.lostReplies > 0 && event.data.startsWith('["resolve"')) {
        faults.lostReplies--
        await faults.onLoss?.()
        this.close()
      } else {
        listener(event)
      }
    })
  }
}

/** Runs a test with a reference whose connections alternate between the nodes. The test's name selects its room. */
function using(object, name, f) {
  test(name, { timeout: 60_000 }, async t => {
    faults = {}
    const ref = connect(sites.map(site => `${site}/objects/${object}?room=${encodeURIComponent(name)}`))
    t.after(() => ref[Symbol.dispose]())
    await f(ref, t)
  })
}

const say = (room, text = "hi") => retryWithKey(room, room => room.say(text))

for (const object of ["room", "link", "gateway", "account"]) {
  using(object, `a call through the ${object} counts once`, async room => {
    faults.lostReplies = 1
    assert.equal(await say(room), 1)
    assert.equal(faults.lostReplies, 0)
    assert.equal(await say(room), 2)
  })
}

using("room", "retry has no key", async room => {
  faults.lostReplies = 1
  assert.equal(await retry(() => room.say("hi")), 2)
})

using("room", "first attempts keep their order", async room => {
  assert.deepEqual(await Promise.all([say(room), room.say("hi"), retryWithKey(room, room => room.dup().say("hi"))]), [1, 2, 3])
})

using("room", "other arguments are refused", async room => {
  let attempts = 0
  faults.lostReplies = 1
  await assert.rejects(retryWithKey(room, room => room.say(`attempt ${++attempts}`)), { errorCode: /other arguments/ })
})

using("room", "a second call is refused", async room => {
  const refused = { name: "TypeError", message: /already called say/ }
  await assert.rejects(retryWithKey(room, async room => [await room.say("a"), await room.say("a")]), refused)
  await assert.rejects(retryWithKey(room, room => Promise.all([room.say("a"), room.dup().say("a")])), refused)
  assert.equal(await say(room), 3)
})

using("room", "the function can repeat a call that was lost", async room => {
  const again = room => room.say("write and fail").catch(() => room.say("write and fail"))
  await assert.rejects(retryWithKey(room, again), /has no stored outcome/)
  assert.equal(await say(room), 2)
})

using("room", "the key is an outsider's, so it undoes no write", async room => {
  await assert.rejects(say(room, "write and fail"), /has no stored outcome/)
  assert.equal(await say(room), 2)
})

using("room", "the call's deadline is when the page gives up", async (room, t) => {
  const seconds = await retryWithKey(room, room => {
    sleep(t, 200_000)
    return room.say("deadline")
  })
  assert.ok(seconds > 0 && seconds <= 100, `${seconds} seconds`)
})

using("library", "a live reference takes keys", async library => {
  const book = live(library, library => library.open("durable"))
  faults.lostReplies = 1
  await retryWithKey(book, book => book.write("a"))
  await retryWithKey(await library.open("durable"), book => book.write("b"))
  assert.equal(await book.read(), "ab")
})

using("library", "a live is kept while its durable object can't load", async library => {
  let fetches = 0
  const book = live(library, library => ++fetches && library.open("outage"))
  await retryWithKey(book, book => book.write("a"))
  assert.equal(fetches, 1)
})

using("library", "errors say what to do", async library => {
  await assert.rejects(retryWithKey(library, library => library.add(1, 2)), { errorCode: unsupported, message: /PublishFor.*wrapper/ })
  await assert.rejects(retryWithKey(library, library => library.open("a").write("b")), { errorCode: unsupported, message: /with live(?!.*PublishFor)/ })
  await assert.rejects(retryWithKey(() => library.add(1, 2)), TypeError)
})

using("room", "a node that can't read the key runs nothing", async room => {
  for (const key of ["k", ":5", "k:-1", "k:99999999999", "k".repeat(300) + ":5"]) {
    faults.onSend = message => message.replace(/(vatwork-retry:)[^"]*/, "$1" + key)
    await assert.rejects(say(room), { errorCode: unsupported, message: /upgrade the node/ })
  }
  assert.equal(await room.say("hi"), 1)
})

/** Advances the wall clock alone, as sleep does on some systems. */
function sleep(t, time) {
  const then = Date.now() + time
  t.mock.method(Date, "now", () => then)
}

for (const moment of ["before the pause", "while it waits for a connection", "in the function"]) {
  using("room", `a device that sleeps ${moment} sends no second call`, async (room, t) => {
    let sent = 0
    const sleepIf = now => now === moment && sleep(t, 3_600_000)
    faults.lostReplies = 1
    faults.onSend = message => { sent += message.includes('"say"') }
    faults.onLoss = () => {
      sleepIf("before the pause")
      faults.onOpen = async () => {
        await new Promise(wake => setTimeout(wake, 100)) // outlasts the first pause
        sleepIf("while it waits for a connection")
      }
    }
    await assert.rejects(retryWithKey(room, room => {
      sent > 0 && sleepIf("in the function")
      return room.say("hi")
    }), { code: "failed", message: /may have taken effect/ })
    assert.equal(sent, 1)
  })
}

using("link", "a revoked link ends the loop", async room => {
  await room.say("hi")
  await control("revoke")
  await assert.rejects(say(room), { code: "failed", message: /revoked/ })
  socket.close()
  await assert.rejects(say(room), { code: "refused" })
})

using("room", "a disposed reference ends the loop", async room => {
  faults = { lostReplies: 1, onLoss: () => room[Symbol.dispose]() }
  await assert.rejects(say(room), /disposed/)
  let attempts = 0
  await assert.rejects(retry(() => ++attempts && room.say("hi")), /disposed/)
  assert.equal(attempts, 1)
})

using("ticker", "the manual's hook subscribes again, and unsubscribes", async ticker => {
  const hook = new Function("retry", "useState", "useEffect", "ticker", readFileSync("testdata/subscribe.js") + "usePrice(ticker)")
  for (const cuts of [1, 0]) { // The last attempt begins without a connection, and then with one.
    let onValue, unsubscribe
    const value = () => new Promise(resolve => { onValue = resolve })
    const setState = ({ error }) => error ? assert.ifError(error) : onValue()
    hook(retry, state => [state, setState], effect => {
      effect()() // as React's StrictMode does
      unsubscribe = effect()
    }, ticker)
    await value()
    if (cuts > 0) {
      socket.close()
      await value()
    }
    assert.notEqual(await control("subscribers"), "0")
    unsubscribe()
    while (await control("subscribers") !== "0") {}
  }
})
