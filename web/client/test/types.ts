// This file is compiled, and never runs. Below each @ts-expect-error is a mistake that the compiler has to find.
import { type RpcStub, RpcTarget, newWebSocketRpcSession } from "capnweb"
import { connect, live, retry, retryWithKey } from "vatwork"
import type { Lamp, Mall, Shape, ShapeInit, Shop, Size } from "../../../internal/testutil/all/all.vat.d.ts"

const shop = newWebSocketRpcSession<Shop>("wss://example.com/objects/shop")

// Structs: a program gets all fields, and gives those that it wants.
const receipt = await shop.buy({ item: "lamp" })
const total: bigint = receipt.number
const wasOn: boolean = await receipt.lamp.switch(true)
await shop.buy({})
// @ts-expect-error
await shop.buy({ item: 5 })
// @ts-expect-error
await shop.buy({ name: "lamp" })
// @ts-expect-error
const wrong: number = receipt.number

// Calls on results that are not there yet.
const later: boolean = await shop.open("a").open("b").buy({ count: 2 }).lamp.switch(false)
// @ts-expect-error
await shop.open("a").close()
// @ts-expect-error
await shop.open()
// @ts-expect-error
await shop.opem("a")

// An argument can be an object, a function if the interface has one method, or a reference.
class MyLamp extends RpcTarget implements Lamp {
  #isOn = false

  async switch(isOn: boolean) {
    [isOn, this.#isOn] = [this.#isOn, isOn]
    return isOn
  }
}
const lent = await shop.lend([new MyLamp(), on => !on, async on => !on, receipt.lamp])
const count: number = lent.count
const first: boolean = await lent.first.switch(true)
const pipelined: boolean = await shop.lend([]).first.switch(true)
for (const lamp of lent.rest) {
  await lamp.switch(true)
}
// @ts-expect-error
await shop.lend([(on: string) => on])
// @ts-expect-error
await shop.lend([new Date()])

// Unions: exactly one member is there.
const round: ShapeInit = { name: "round", circle: 2, at: { x: 1 } }
const shape: Shape = await shop.draw(round)
if (shape.circle !== undefined) {
  const radius: number = shape.circle
  // @ts-expect-error
  const points: number[] = shape.polygon
} else if (shape.polygon !== undefined) {
  const points: number[] = shape.polygon
}
const newer: number | undefined = shape.$unknown
await shop.draw(shape)
await shop.draw({})
await shop.draw({ point: null, fill: { pattern: { scale: 2 } } })
// @ts-expect-error
await shop.draw({ circle: 2, polygon: [1, 2] })

// 64 bits, data, and enums.
await shop.read(5)
const read = await shop.read(5n)
const bytes: Uint8Array = read.data
new Blob([read.data])
await shop.send(bytes)
const size: Size = "medium"
// @ts-expect-error
const other: Size = "huge"

// An interface that extends others, one of which is generic.
const mall = connect<Mall>("/objects/mall", { timeout: 5000 })
const red: number = (await mall.get("red")).red
await mall.close()
await mall.buy({})
// @ts-expect-error
await mall.get(5)

// Live references.
const open = live(mall, mall => mall.open("a"))
const again: boolean = await open.buy({}).lamp.switch(true)
const kept: RpcStub<Shop> = open
// @ts-expect-error
await open.close()
// @ts-expect-error
connect<Mall>("/objects/mall", { timeout: "long" })

// Retries keep the types of the reference and the result.
const retried: Shape = await retry(() => open.draw({}))
const once: Uint8Array = (await retryWithKey(open, open => open.read(5))).data
// @ts-expect-error
await retryWithKey(open, open => open.close())
// @ts-expect-error
const text: string = await retryWithKey(open, open => open.draw({}))
const abortable: Shape = await retry(() => open.draw({}), { signal: AbortSignal.timeout(1000) })
// @ts-expect-error
await retry(() => open.draw({}), { signal: new AbortController() })
