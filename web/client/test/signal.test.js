import assert from "node:assert/strict"
import { getEventListeners } from "node:events"
import { test } from "node:test"
import { retry } from "../index.js"
import { failure } from "../reference.js"
import { withFolders } from "./folders.js"

const lost = failure("disconnected", "lost")
const aborted = { name: "AbortError" }

/** Starts retry, and returns a function that aborts it and waits for its rejection. */
function start(f) {
  const controller = new AbortController()
  const end = assert.rejects(retry(f, { signal: controller.signal }), aborted)
  return () => {
    controller.abort()
    return end
  }
}

test("an aborted signal prevents the first attempt, and its reason is the error", async t => {
  const f = t.mock.fn()
  for (const reason of ["left", lost]) {
    await assert.rejects(retry(f, { signal: AbortSignal.abort(reason) }), error => error === reason)
  }
  assert.equal(f.mock.callCount(), 0)
})

test("an abort ends a pause at once, and clears its timer", async t => {
  t.mock.method(globalThis, "setTimeout", () => "never fires")
  const clear = t.mock.method(globalThis, "clearTimeout", () => {})
  const f = t.mock.fn(() => Promise.reject(lost))
  const abort = start(f)
  await new Promise(setImmediate)
  await abort()
  assert.deepEqual([f.mock.callCount(), clear.mock.calls[0].arguments[0]], [1, "never fires"])
})

test("an attempt that fails because of the abort begins no pause", async t => {
  const timer = t.mock.method(globalThis, "setTimeout")
  const controller = new AbortController()
  const { signal } = controller
  const end = retry(() => new Promise((_, reject) => signal.addEventListener("abort", () => reject(lost))), { signal })
  controller.abort()
  await assert.rejects(end, aborted)
  assert.equal(timer.mock.callCount(), 0)
})

test("an abort doesn't wait for the attempt, whose later failure is no unhandled rejection", async () => {
  let fail
  await start(() => new Promise((_, reject) => { fail = reject }))()
  fail(lost)
  await new Promise(setImmediate)
})

test("retry leaves no listener on its signal", async () => {
  const { signal } = new AbortController()
  let n = 0
  await retry(() => n++ < 2 && Promise.reject(lost), { signal })
  await assert.rejects(retry(() => { throw new Error("no") }, { signal }), /no/)
  assert.deepEqual(getEventListeners(signal, "abort"), [])
})

test("retry takes a signal without a reason, and refuses a misplaced one", async () => {
  await assert.rejects(retry(() => 1, { signal: Object.assign(new EventTarget(), { aborted: true }) }), aborted)
  await assert.rejects(retry(() => 1, AbortSignal.abort()), /as an option/)
  await assert.rejects(retry(() => 1, { signal: new AbortController() }), /as an option/)
  assert.equal(await retry(() => 1, { signal: null }), 1)
})

withFolders("a call that is aborted while it waits for a connection is never sent", async ({ root, host, flush }) => {
  await start(() => root.open("a").watch(() => {}))()
  await flush()
  assert.deepEqual([host.count("open a"), host.count("watch")], [0, 0])
})

withFolders("an abort cancels only its own subscription, whose callback gets no more values", async ({ root, host, running, flush }) => {
  await flush()
  const shown = []
  const show = value => { shown.push(value) }
  const ended = start(async () => { await root.watch(show) })()
  const abort = start(() => root.watch(show))
  await ended
  await flush()
  await assert.rejects(async () => await host.watchers[0]("stale"), { code: "disconnected" })
  await host.watchers[1]("fresh")
  assert.deepEqual([shown, running("watch")], [["fresh"], 1])
  await abort()
  assert.equal(running("watch"), 0)
})

withFolders("an abort cancels several calls, and one on a plain reference", async ({ root, running, flush }) => {
  const plain = await root.open("a")
  const aborts = [start(() => Promise.all([root.save(), root.save()])), start(() => plain.save())]
  await flush()
  assert.equal(running("save"), 3)
  await Promise.all(aborts.map(abort => abort()))
  await flush()
  assert.equal(running("save"), 0)
})

withFolders("the function can abort its own signal", async ({ root, running, flush }) => {
  await flush()
  const controller = new AbortController()
  await assert.rejects(retry(() => controller.abort() ?? root.save(), { signal: controller.signal }), aborted)
  assert.equal(running("save"), 0)
})

withFolders("a result outlives the signal", async ({ root }) => {
  const controller = new AbortController()
  const folder = await retry(() => root.open("a"), { signal: controller.signal })
  controller.abort()
  assert.equal(await folder.read(), "a")
})

withFolders("a failed attempt leaves none of its subscriptions behind", async ({ root, host, running, flush }) => {
  host.failures = 1
  const abort = start(() => Promise.all([root.watch(() => {}), root.flaky()]))
  while (host.count("watch") < 2) {
    await flush()
  }
  await abort()
  await flush()
  assert.equal(running("watch"), 0)
})
