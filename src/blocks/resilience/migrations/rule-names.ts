// Up to 0.7, an operator could store a policy's rules under names that no longer exist.
import type { JsonValue } from '../../../core/base/json-value.ts'

type Fields = Readonly<Record<string, JsonValue>>

/** Returns an operator's changes under today's names. `inCode` is the `retry` rule that they change. */
export function withCurrentRuleNames(changes: Fields, inCode: JsonValue | undefined): Fields {
  const { breaker, retry } = changes
  return {
    ...changes,
    ...(isObject(breaker) && { breaker: currentBreaker(breaker) }),
    ...(isObject(retry) && { retry: currentRetry(withCurrentBackoff(retry), fieldsOf(inCode)) }),
  }
}

function currentBreaker({ openForMax, ...breaker }: Fields): Fields {
  return openForMax === undefined ? breaker : { ...breaker, maxOpenFor: openForMax }
}

function withCurrentBackoff(retry: Fields): Fields {
  const { most, ...backoff } = fieldsOf(retry['backoff'])
  return most === undefined ? retry : { ...retry, backoff: { ...backoff, max: most } }
}

/** Moves the former `pause` fields into `backoff`. Each changed one end, whereas `backoff` is replaced whole. */
function currentRetry({ pause, pauseMax, maxPause, ...retry }: Fields, inCode: Fields): Fields {
  const ends = Object.entries({ first: pause, max: pauseMax === undefined ? maxPause : pauseMax })
  const changed = Object.fromEntries(ends.filter(([, value]) => value !== undefined)) as Fields
  if (Object.keys(changed).length === 0) return retry
  const backoff = { ...fieldsOf(inCode['backoff']), ...changed, ...fieldsOf(retry['backoff']) }
  const kept = Object.entries(backoff).filter(([, value]) => value !== null)
  return { ...retry, backoff: Object.fromEntries(kept) }
}

function fieldsOf(value: JsonValue | undefined): Fields {
  return isObject(value) ? value : {}
}

function isObject(value: JsonValue | undefined): value is Fields {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}
