// Shows whether the node still answers. htmx does the rest.
document.addEventListener("htmx:sse:after:connection", () => document.body.classList.remove("isLost"));
document.addEventListener("htmx:sse:error", () => document.body.classList.add("isLost"));
