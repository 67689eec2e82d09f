// Subscribes tabs to large values: see TestResubscribe. A subscription that ends is an unhandled rejection, which fails the program.
import { connect, retry } from "../client/index.js"

const site = process.argv[2]
const lengths = Array(Number(process.argv[3])).fill(0) // of each tab's latest value
let onValue, onRefusal
const refusal = new Promise(resolve => { onRefusal = resolve })
const allHave = length => new Promise(resolve => { onValue = () => lengths.every(n => n === length) && resolve() })

for (const tab of lengths.keys()) {
  const news = connect(site + "/news")
  const show = async text => {
    lengths[tab] = JSON.parse(text).length
    onValue()
    if (lengths[tab] > 2) { // Unanswered values hold their memory, so the limit is reached on any machine.
      await refusal
    }
    return tab % 2 ? text : undefined // An arrow function such as text => view.textContent = text sends the value back.
  }
  retry(() => news.subscribe(show).catch(error => {
    if (error.code === "overloaded") {
      onRefusal()
    }
    throw error
  }), { signal: new AbortController().signal })
}
await allHave(1)
await Promise.all([allHave(500_000), fetch(site + "/large")])
await Promise.all([allHave(2), fetch(site + "/small")])
process.exit()
