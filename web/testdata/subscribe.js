/** Subscribes until the returned function is called. */
function subscribe(ticker, show, showError) {
  let call, isStopped = false
  retry(() => isStopped || (call = ticker.subscribe(show))).catch(error => isStopped || showError(error))
  return () => {
    isStopped = true        // ends the loop, also between two attempts
    call[Symbol.dispose]()  // cancels the method on the server
  }
}
