import { isResponse } from '../base/any-realm.ts'
import { keeps } from '../contracts/compatibility.ts'
import type { World } from '../contracts/world.ts'
import { reject, retryAfter } from './retry-errors.ts'

/** `fetch` resolves on any status, so a handler that returns it would count an outage or a refusal as done. */
export function unlessFailedResponse<Result>(setting: Pick<World, 'compatibility'>, result: Result): Result {
  if (!isResponse(result) || keeps(setting, 'failed-response')) return result
  const { status, headers, body } = result
  if (status < 400) return result
  // An unread body would keep its connection. That of node-fetch is a Node.js stream.
  if (typeof body?.cancel === 'function') body.cancel().catch(() => {})
  const error = Object.assign(new Error(`the HTTP response has status ${status}`), { status })
  throw status >= 500 || status === 408 || status === 429 ? retryAfter(headers, error) : reject(error)
}
