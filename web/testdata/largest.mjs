// Calls the archive of archive_test.go with the published client. The arguments are the server's address, and a divisor for sizes.
import assert from "node:assert/strict"
import { createRequire } from "node:module"
import { pathToFileURL } from "node:url"

const installed = createRequire(new URL("../client/index.js", import.meta.url)).resolve("capnweb")
const { newHttpBatchRpcSession, newWebSocketRpcSession } = await import(pathToFileURL(installed))

const url = process.argv[2] + "/objects/library"
const divisor = Number(process.argv[3])
const scaled = n => Math.ceil(n / divisor)
const times = (n, f) => Array.from({ length: n }, (_, i) => f(i))
const MiB = 1 << 20

// Each of these sends all its calls at once, so it also works as an HTTP batch.
const batches = {
	async "a message of dense numbers"(archive) {
		const n = scaled(8 * MiB - 100)
		assert.equal(await archive.count("", new Array(n).fill(0)), n)
	},
	async "a message of small structs"(archive) {
		const n = scaled(1_000_000)
		assert.equal(await archive.count("", [], times(n, () => ({ circle: 1 }))), n)
	},
	async "a message of text with punctuation"(archive) {
		const text = `[,{:"\\`.repeat(scaled(2 * MiB - 100))
		assert.equal(await archive.count(text), text.length)
	},
	async "the deepest tree"(archive) {
		const tree = levels => ({ children: levels > 1 ? [tree(levels - 1)] : [] })
		assert.deepEqual((await archive.tree(archive.tree(tree(127)))).children, [tree(126)])
	},
	async "many calls"(archive) {
		const text = "x".repeat(3900)
		assert.ok((await Promise.all(times(scaled(1000), () => archive.count(text)))).every(n => n === 3900))
	},
	async "many callbacks"(archive) {
		const n = scaled(20_000)
		assert.equal(await archive.count("", [], [], times(n, () => () => {})), n)
	},
	async "a field of a large result"(archive) {
		assert.equal(await archive.numbers(scaled(15 * MiB)).name, "zeros")
	},
	async "a large result as an argument"(archive) {
		const n = scaled(15 * MiB)
		assert.equal(await archive.count("", archive.numbers(n).values), n)
	},
	async "elements of a result"(archive) {
		const values = archive.numbers(scaled(100_000)).values
		assert.deepEqual(await Promise.all(times(scaled(1000), i => archive.text(values[99 * i]))), times(scaled(1000), () => ""))
	},
	async "the longest map"(archive) {
		const n = scaled(65_536)
		assert.equal((await archive.numbers(n).values.map(x => x)).length, n)
	},
	async "many long maps"(archive) {
		const n = scaled(43_690)
		assert.ok((await Promise.all(times(20, () => archive.numbers(n).values.map(x => ({ x }))))).every(all => all.length === n))
	},
	async "a map that makes calls"(archive) {
		const n = scaled(1000)
		assert.equal((await archive.numbers(n).values.map(x => ({ x, text: archive.text(x) }))).length, n)
	},
	async "a map that repeats a result"(archive) {
		const text = archive.text(scaled(22_000))
		assert.equal((await archive.numbers(1000).values.map(x => ({ x, text: text.map(t => t) }))).length, 1000)
	},
	async "nested maps that repeat a result"(archive) {
		const text = archive.text(scaled(20_000)), ten = archive.numbers(10).values
		assert.equal((await ten.map(() => ten.map(() => ten.map(() => text.map(t => t))))).flat(2).length, 1000)
	},
	async "a map with a large constant"(archive) {
		const text = "x".repeat(scaled(MiB))
		assert.equal((await archive.numbers(50).values.map(() => archive.count(text))).length, 50)
	},
}

// Together, the calls of each of these need much more than a connection may hold at once.
const sessions = {
	async "one result in many calls"(archive) {
		const text = archive.text(scaled(MiB))
		for (let i = 0; i < 50; i++) {
			assert.ok((await Promise.all(times(20, () => archive.count(text)))).every(n => n === scaled(MiB)))
		}
	},
	async "one result in many maps"(archive) {
		const values = archive.numbers(scaled(254)).values
		for (let i = 0; i < 60; i++) {
			assert.equal((await values.map(() => values.map(x => x))).length, scaled(254))
		}
	},
	async "results that are never disposed"(archive) {
		for (let i = 0; i < 100; i++) {
			assert.equal(await archive.numbers(scaled(MiB)).name, "zeros")
		}
	},
	async "the longest stream"(archive) {
		const n = scaled(20)
		let left = n
		const stream = new ReadableStream({ pull(c) { left-- ? c.enqueue(new Uint8Array(MiB)) : c.close() } })
		await assert.rejects(async () => { await archive.count(stream) }, /want a text/) // All of it has arrived.
	},
}

async function run(name, test, archive) {
	const start = Date.now()
	try {
		await test(archive)
		console.log("ok", name, Date.now() - start, "ms")
	} catch (error) {
		console.log("FAIL", name, error.message.slice(0, 300))
		process.exitCode = 1
	}
	archive[Symbol.dispose]()
}

const socket = () => newWebSocketRpcSession(url.replace(/^http/, "ws"))
for (const [name, test] of Object.entries(batches)) { // three pages at once
	await Promise.all([run(name, test, socket()), run(name, test, socket()), run(name + ", in a batch", test, newHttpBatchRpcSession(url))])
}
for (const [name, test] of Object.entries(sessions)) {
	await run(name, test, socket())
}
process.exit()
