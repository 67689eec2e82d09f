// Uses live references at a server whose Limits.TotalBytes is 512 KiB. The argument is the server's URL.
import assert from "node:assert/strict"
import { setTimeout } from "node:timers/promises"
import { newHttpBatchRpcSession } from "../client/capnweb/index.js"
import { connect, live } from "../client/index.js"

const changes = []
const library = connect(process.argv[2] + "/objects/library", { onChange: isUp => changes.push(isUp) })

// Live references outlast the unawaited results around them, although there are more than an eviction would keep.
const books = []
for (let i = 0; i < 150; i++) {
	books.push(live(library, library => i % 2 ? library.open("x" + i) : library.find("x" + i).book))
	for (let j = 0; j < 6; j++) {
		await library.open("forgotten").title()
	}
}
for (const [i, book] of books.entries()) {
	assert.equal(await book.title(), "x" + i)
}

// A live reference that finds no room is fetched when there is some.
const held = []
await assert.rejects(async () => {
	while (held.length < 2000) {
		held.push(await library.open("held"))
	}
}, { code: "overloaded", message: /Limits.TotalBytes/ })
const late = live(library, library => library.open("late".repeat(2000)))
await assert.rejects(async () => await late.read(), { code: "overloaded" })
held.forEach(book => book[Symbol.dispose]())
for (let tries = 0; await late.read().then(() => false, () => true); tries++) {
	assert.ok(tries < 600, "the live reference stays broken")
	await setTimeout(100)
}

// The calls of a batch that finds no room fail like any others.
const batch = newHttpBatchRpcSession(process.argv[2] + "/objects/library")
await assert.rejects(async () => await batch.open("x".repeat(1 << 20)), { code: "overloaded", errorCode: "not run" })

assert.deepEqual(changes, [true])
library[Symbol.dispose]()
