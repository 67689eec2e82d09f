// The pages of TestLivePages.
import { createRequire } from "node:module"
import { setTimeout as sleep } from "node:timers/promises"
import { connect, live } from "../../../web/client/index.js"

const sockets = []
globalThis.WebSocket = class extends createRequire(new URL("../../../web/client/", import.meta.url))("ws") {
  constructor(url) {
    super(url)
    sockets.push(this)
  }
}

const [url, pages] = process.argv.slice(2)
const pens = []
while (pens.length < Number(pages)) {
  pens.push(live(connect(url), board => board.join({ name: "page" }, () => {})))
  await pens.at(-1).draw([])
}
sockets.forEach(socket => socket.terminate())
for (const pen of pens) {
  while (await pen.draw([]).then(() => false, () => true)) {
    await sleep(100)
  }
}
process.exit()
