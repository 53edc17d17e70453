// Connects the deadline middleware to the idempotency middleware. A deadline answers the client early, while the
// handler still runs, but the handler's own answer must still be stored under its idempotency key. The two come in
// either order, so they meet in these maps, keyed by the framework's object: Node's response or Hono's context.
import type { WebReply } from './visit.ts'

/** Sends `reply` to the client, and keeps recording the handler's answer. */
type Divert = (reply: WebReply) => void

const diverts = new WeakMap<object, Divert>()
const answered = new WeakSet<object>()

/** Registers a recorder. Only the outermost one counts, since the others write through it. */
export function onEarlyReply(exchange: object, divert: Divert): void {
  if (!diverts.has(exchange)) diverts.set(exchange, divert)
}

/** Sends `reply` in place of the handler's answer. Returns false if nothing records, so the caller must send it. */
export function replyEarly(exchange: object, reply: WebReply): boolean {
  const divert = diverts.get(exchange)
  if (!answered.has(exchange)) divert?.(reply)
  answered.add(exchange)
  return divert !== undefined
}

export function hasEarlyReply(exchange: object): boolean {
  return answered.has(exchange)
}
