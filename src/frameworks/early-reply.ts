// A deadline answers the client while the handler still runs. The handler's own answer must still be stored under its
// idempotency key. The two middlewares come in either order, and meet here, by Node's response or Hono's context.
import type { WebReply } from './visit.ts'

/** Lets the client have `reply`, and keeps recording the handler. */
type Divert = (reply: WebReply) => void

const diverts = new WeakMap<object, Divert>()
const answered = new WeakSet<object>()

/** The outermost recorder counts: the others write through it. */
export function onEarlyReply(exchange: object, divert: Divert): void {
  if (!diverts.has(exchange)) diverts.set(exchange, divert)
}

/** Says that the client gets `reply` in place of the handler's answer. False: nobody records that answer. */
export function replyEarly(exchange: object, reply: WebReply): boolean {
  const divert = diverts.get(exchange)
  if (!answered.has(exchange)) divert?.(reply)
  answered.add(exchange)
  return divert !== undefined
}

export function hasEarlyReply(exchange: object): boolean {
  return answered.has(exchange)
}
