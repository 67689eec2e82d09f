import { Link } from "./link.js"
import { reference, sourceOf } from "./reference.js"

export { retry, retryWithKey } from "./retry.js"

export function connect(url, options = {}) {
  if (!globalThis.WebSocket) {
    throw new Error("vatwork needs a WebSocket: use Node.js 22 or later, or set globalThis.WebSocket to that of the package ws")
  }
  const urls = [url].flat().map(url => String(new URL(url, globalThis.location?.href)).replace(/^http/, "ws"))
  if (urls.length === 0) {
    throw new Error("connect needs a URL")
  }
  const link = new Link(urls, options)
  return reference(link.source, () => link.close())
}

export function live(parent, path) {
  const from = sourceOf(parent)
  const source = from.derive(path)
  return reference(source, () => from.forget(source))
}
