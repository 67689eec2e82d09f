for (let cursor = ""; ; await new Promise(wait => setTimeout(wait, 1000))) {
  await office.follow(cursor, (key, job, next) => { show(key, job); cursor = next })
    .catch(err => { if (err.errorCode === "events were missed") { clear(); cursor = "" } })
}
