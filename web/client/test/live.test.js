import assert from "node:assert/strict"
import { connect, live, retry, retryWithKey } from "../index.js"
import { withFolders } from "./folders.js"

const open = (parent, name) => live(parent, parent => parent.open(name))
const readAndDispose = folder => folder.read().finally(() => folder[Symbol.dispose]())
const overloaded = call => assert.rejects(async () => await call, { code: "overloaded" })

for (const [name, derive, call = folder => folder.read()] of [
  ["one step", root => open(root, "a")],
  ["three steps", root => open(open(open(root, "x"), "y"), "a")],
  ["a field", root => live(live(root, root => root.find("a")), found => found.folder)],
  ["an awaited field", root => live(live(root, root => root.find("a")), async found => (await found).folder)],
  ["an alias", root => live(open(root, "a"), a => a)],
  ["an async function", root => live(root, async root => await root.open("a"))],
  ["a call after an await", root => open(root, "a"), async folder => { await null; return folder.read() }],
  ["a pipeline", root => open(root, "a"), folder => folder.open("b").open("c").read().then(() => "a")],
  ["a pipeline that is disposed", root => open(root, "a"), folder => readAndDispose(folder.open("b")).then(() => "a")],
  ["a pipeline in a later step", root => live(open(root, "x"), x => x.open("y").open("a"))],
  ["an async later step", root => live(open(root, "x"), async x => x.open("y").open("a"))],
  ["a call in an argument", root => open(root, "a"), (folder, root) => root.ask(folder.open("b")).then(() => "a")],
  ["an argument that is also called", root => open(root, "a"), (folder, root) => Promise.all([root.ask(folder), folder.read()]).then(() => "a")],
]) {
  withFolders("retry fetches a broken live again: " + name, async ({ root, host, flush }) => {
    const folder = derive(root)
    await folder.read()
    host.generation++
    assert.equal(await retry(() => call(folder, root)), "a")
    await flush()
    assert.deepEqual([host.count("open a"), host.count("close a")], [2, 1])
  })
}

withFolders("many loops share one fetch, which leaves a working live alone", async ({ root, host }) => {
  const broken = open(root, "a")
  await broken.read()
  host.generation++
  const working = open(root, "b")
  await Promise.all(Array.from({ length: 10 }, () => retry(() => Promise.all([working.read(), broken.read()]))))
  assert.deepEqual([host.count("open a"), host.count("open b")], [2, 1])
})

for (const [name, failures, call] of [
  ["fails twice", 2, folder => folder.flaky()],
  ["answers other calls", 4, async folder => { await folder.read(); await folder.flaky() }],
  ["delivers values", 4, folder => folder.flaky(() => {})],
  ["has a method that keeps returning disconnected", 3, folder => folder.mount("b")],
  ["begins a pipeline whose last method fails", 3, folder => folder.open("b").mount("c")],
  ["begins a pipeline to a broken object", 3, folder => folder.remote("b").open("c").read()],
  ["begins a pipeline that is disposed", 3, folder => readAndDispose(folder.remote("b"))],
  ["begins a failing map", 3, folder => folder.remote("b").map(b => b.read())],
  ["is passed to a failing method", 3, (folder, root) => root.mount("b", folder)],
  ["gets a failed call as an argument", 3, (folder, root) => folder.read({ name: root.remote("b").read() })],
]) {
  withFolders("retry keeps a live that " + name, async ({ root, host, flush }) => {
    const folder = open(root, "a")
    // Just after connecting, a live argument is sent as a promise. A node accepts that (web/testdata/page.mjs), but capnweb's server doesn't.
    await flush()
    await folder.read()
    host.failures = failures
    await retry(() => call(folder, root))
    assert.equal(host.count("open a"), 1)
  })
}

for (const [name, path] of [
  ["its argument", () => x => x],
  ["its argument, asynchronously", () => async x => x],
  ["another reference", parent => () => parent],
  ["another reference, asynchronously", parent => async () => parent],
  ["a duplicate", () => x => x.dup()],
]) {
  withFolders(`a live that returns ${name} leaves that usable`, async ({ root, host, flush }) => {
    const folder = open(root, "a")
    for (const [parent, text] of [[folder, "a"], [root, "root"]]) {
      const same = live(parent, path(parent))
      assert.equal(await same.read(), text)
      same[Symbol.dispose]()
      await flush()
      assert.deepEqual([await parent.read(), await root.ask(parent)], [text, text])
    }
    folder[Symbol.dispose]()
    await flush()
    assert.deepEqual([host.count("open a"), host.count("close a")], [1, 1])
  })
}

withFolders("an ordinary call in flight outlives its live", async ({ root, flush }) => {
  const folder = open(root, "a")
  await flush()
  const reads = [retry(() => folder.read()), retry(async () => await folder.open("b").read())]
  folder[Symbol.dispose]()
  assert.deepEqual(await Promise.all(reads), ["a", "b"])
})

withFolders("disposal cancels no call, and ends retry at its next attempt", async ({ server, root, running, flush }) => {
  const folder = open(root, "a")
  await flush()
  const showProgress = () => {}
  const end = assert.rejects(retry(() => folder.save(showProgress)), /reference was disposed/)
  folder[Symbol.dispose]()
  await flush()
  assert.equal(running("save"), 1)
  server.cut()
  await end
})

withFolders("retry goes on with the connection that replaces a disposed one", async ({ server, root }) => {
  let api = connect(server.url)
  await api.read()
  const result = retry(() => api === root ? api.read() : api.save())
  api[Symbol.dispose]()
  api = root
  assert.equal(await result, "root")
})

for (const [name, code, derive = root => open(root, "a")] of [
  ["fails", "failed"],
  ["is disconnected", "disconnected"],
  ["fails in a field", "failed", root => live(live(root, root => ({ folder: root.open("a") })), found => found.folder)],
  ["is caught in a field", "failed", root => live(live(root, async root => ({ a: await root.open("a").catch(() => null) })), found => found.a)],
  ["is caught", "failed", root => live(root, root => root.open("a").catch(() => null))],
  ["hangs", "failed", (root, host) => live(root, root => host.openError ? root.save() : root.open("a"))],
]) {
  withFolders("a live outlasts an outage in which its fetch " + name, async ({ root, host }) => {
    const folder = derive(root, host)
    const inner = open(folder, "b")
    await inner.read()
    host.generation++
    host.openError = Object.assign(new Error("the database is down"), { code })
    let attempts = 0
    assert.equal(await retry(() => {
      if (++attempts === 4) { // after the first renewal
        host.generation--
      }
      return folder.read()
    }), "a")
    assert.equal(await inner.read(), "b")
  })
}

withFolders("disposal during a pause ends only that reference's loop", async ({ server, root, flush }) => {
  const folders = [open(root, "a"), open(root, "b")]
  let isCut = false
  const [kept, ended] = folders.map(folder => retry(() => isCut ? folder.read() : folder.save()))
  await flush()
  const cut = root.save().catch(() => { isCut = true })
  server.cut()
  await cut
  await new Promise(setImmediate)
  folders[1][Symbol.dispose]()
  await assert.rejects(ended, /disposed/)
  assert.equal(await kept, "a")
})

withFolders("retry's function can dispose of a live that it has used", async ({ root }) => {
  assert.equal(await retry(() => {
    const folder = open(root, "a")
    return folder.read().finally(() => folder[Symbol.dispose]())
  }), "a")
})

for (const [name, use] of [
  ["a call", folder => folder.read()],
  ["another live", folder => live(folder, x => x).read()],
]) {
  withFolders("a refused first fetch is repeated for " + name, async ({ root, host, flush }) => {
    host.isFull = true
    const folder = open(open(root, "a"), "b")
    await overloaded(folder.read())
    await flush()
    host.isFull = false
    assert.deepEqual(await Promise.all([use(folder), use(folder)]), ["b", "b"])
    assert.deepEqual([host.count("open a"), host.count("open b")], [1, 1])
  })
}

withFolders("a use repeats no fetch that may have run, and none after disposal", async ({ root, host, flush }) => {
  host.isFull = true
  const twoCalls = live(root, root => root.watch(() => {}) && root.open("a"))
  const parent = open(root, "a")
  live(parent, parent => root.watch(() => {}) && parent.open("b"))
  const disposed = open(root, "a")
  await flush()
  host.isFull = false
  await overloaded(twoCalls.read())
  await overloaded(parent.read())
  const call = disposed.read()
  disposed[Symbol.dispose]()
  await assert.rejects(async () => await call, /disposed/)
  await flush()
  assert.deepEqual([host.count("watch"), host.count("open a")], [2, 0])
})

withFolders("retry repeats a fetch that failed in its method, and keeps the working parent", async ({ root, host }) => {
  host.failures = 1
  const folder = live(live(open(root, "a"), a => a.mount("b")), found => found.folder)
  await assert.rejects(async () => await folder.read(), /disk is away/)
  assert.equal(await retry(() => folder.read()), "b")
  assert.equal(host.count("open a"), 1)
})

withFolders("retry keeps a working live that is passed to a broken one", async ({ root, host }) => {
  const broken = open(root, "a")
  await broken.read()
  host.generation++
  const working = open(root, "b")
  await working.read()
  assert.equal(await retry(() => broken.ask(working)), "b")
  assert.equal(host.count("open b"), 1)
})

for (const [name, use] of [
  ["its result", folder => Promise.race([folder.save(), folder.read()])],
  ["its error", (folder, host) => host.failures > 0 ? Promise.all([folder.save(), folder.flaky()]) : folder.read()],
]) {
  withFolders("a function that disposes of its own live while a call runs keeps " + name, async ({ root, host }) => {
    host.failures = 1
    assert.equal(await retry(async () => {
      const folder = open(root, "a")
      try {
        return await use(folder, host)
      } finally {
        folder[Symbol.dispose]()
      }
    }), "a")
  })
}

withFolders("disposing of a live whose result contains the main object keeps the connection", async ({ root, host, flush }) => {
  open(root, "a")
  const both = live(root, root => ({ root, folder: root.open("b") }))
  await both.folder.read()
  both[Symbol.dispose]()
  await flush()
  assert.equal(host.count("open a"), 1)
})

for (const [name, path] of [
  ["a pipeline", a => a.remote("b").open("c")],
  ["an async function", async a => a.remote("b").open("c")],
]) {
  withFolders("retry keeps the working parent of a fetch that fails further on: " + name, async ({ root, host, flush }) => {
    host.failures = 1
    const folder = live(open(root, "a"), path)
    await flush()
    assert.equal(await retry(() => folder.read()), "c")
    assert.equal(host.count("open a"), 1)
  })
}

withFolders("retry repeats the failed fetch of an argument, and keeps the working target", async ({ root, host, flush }) => {
  host.failures = 1
  const [target, passed] = [open(root, "a"), live(root, root => root.remote("b").open("c"))]
  await flush()
  assert.equal(await retry(() => target.ask(passed)), "c")
  assert.equal(host.count("open a"), 1)
})

for (const [name, path] of [
  ["a duplicate", plain => plain.dup()],
  ["a duplicate, asynchronously", async plain => plain.dup()],
  ["the original", plain => plain],
  ["the original, after a call", plain => plain.read() && plain],
]) {
  withFolders("a live neither leaks nor takes a plain reference: " + name, async ({ root, host, flush }) => {
    const plain = await root.open("a")
    const folder = live(root, () => path(plain))
    await folder.read()
    folder[Symbol.dispose]()
    await flush()
    assert.equal(await plain.read(), "a")
    plain[Symbol.dispose]()
    await flush()
    assert.equal(host.count("close a"), 1)
  })
}

withFolders("retryWithKey goes on if its live is renewed while it tests the connection", async ({ root, host }) => {
  let finishFetch
  const folder = live(root, async root => {
    const opened = await root.open("a")
    return host.generation === 0 ? opened : new Promise(resolve => { finishFetch = () => resolve(opened) })
  })
  await folder.read()
  host.generation++
  host.onProbe = async () => {
    finishFetch?.()
    while (finishFetch && host.count("close a") === 0) {
      await root.read()
    }
  }
  assert.equal(await retryWithKey(folder, folder => folder.read()), "a")
})
