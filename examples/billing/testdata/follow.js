for (let cursor = ""; ; await new Promise(wait => setTimeout(wait, 1000))) {
  await office.follow(cursor, (key, job, next) => { show(key, job); cursor = next })
    .catch(err => {
      if (["events were missed", "the cursor is from a discarded history"].includes(err.errorCode)) { clear(); cursor = "" }
    })
}
