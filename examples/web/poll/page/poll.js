// @ts-check
import { connect, retry, retryWithKey } from "vatwork"

/** @import { RpcStub } from "capnweb" */
/** @import { Ballot, Tally } from "../poll.vat.d.ts" */

/** @param {string} id */
const element = id => /** @type {HTMLElement} */ (document.getElementById(id))

/** @type {RpcStub<Ballot>} */
const ballot = connect("/objects/ballot?link=" + location.hash.slice(1))
addEventListener("hashchange", () => location.reload()) // for another voter's link

/** @param {number} choice */
async function vote(choice) {
  // The key makes the vote count once, even if its reply is lost.
  element("reply").textContent = await retryWithKey(ballot, ballot => ballot.vote(choice))
    .then(left => `Votes left: ${left}.`, error => error.reason ?? error.message)
}

/** @param {Tally} tally */
function show(tally) {
  element("status").textContent = tally.isFinal ? "Final result" : "Click to vote"
  const list = element("choices")
  tally.choices.forEach((choice, i) => {
    const button = list.querySelectorAll("button")[i] ?? list.appendChild(document.createElement("button"))
    button.textContent = `${choice.name}: ${choice.votes}`
    button.disabled = tally.isFinal
    button.onclick = () => vote(i)
  })
}

// retry subscribes again when the connection is lost or the poll moves. It returns after the final result.
await retry(() => ballot.watch(show)).catch(error => {
  element("status").textContent = `No more updates: ${error.reason ?? error.message}`
})
