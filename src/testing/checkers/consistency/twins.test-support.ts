import type { JsonValue } from '../../../core/base/json-value.ts'
import type { Operation } from '../../history/operation.ts'

/** The definitions, tried out on every order of a small history of `txn` with gets and puts, and every choice of which unknown outcomes took effect. */

export function isSequentialByBruteForce(operations: readonly Operation[]): boolean {
  return hasOrder([], operations, (placed) => placed)
}

export function isCausalByBruteForce(operations: readonly Operation[]): boolean {
  return hasOrder([], operations, (placed, next) => {
    const past = [next]
    for (const each of placed.toReversed())
      if (past.some((later) => isInSessionBefore(each, later) || isReadBy(each, later))) past.unshift(each)
    return past.slice(0, -1)
  })
}

/** `seenBy` picks the operations whose writes the next one sees. */
function hasOrder(
  placed: readonly Operation[],
  rest: readonly Operation[],
  seenBy: (placed: readonly Operation[], next: Operation) => readonly Operation[],
): boolean {
  if (rest.every(({ outcome }) => outcome === 'unknown')) return true
  return rest.some((next) => {
    if (rest.some((other) => isInSessionBefore(other, next))) return false
    const state = new Map(seenBy(placed, next).flatMap(writesOf))
    if (readsOf(next).some(([key, value]) => (state.get(key) ?? null) !== value)) return false
    return hasOrder(
      [...placed, next],
      rest.filter((other) => other !== next),
      seenBy,
    )
  })
}

function isInSessionBefore(first: Operation, second: Operation): boolean {
  return first.process === second.process && first.outcome === 'ok' && first.index < second.index
}

function isReadBy(writer: Operation, reader: Operation): boolean {
  const written = new Map(writesOf(writer))
  return readsOf(reader).some(([key, value]) => written.get(key) === value)
}

type Step = readonly [verb: string, key: string, value: JsonValue]

function writesOf({ input }: Operation): [string, JsonValue][] {
  return (input as Step[]).flatMap(([verb, key, value]): [string, JsonValue][] =>
    verb === 'put' ? [[key, value]] : [],
  )
}

function readsOf({ input, output, outcome }: Operation): [string, JsonValue][] {
  return (input as Step[]).flatMap(([verb, key], i): [string, JsonValue][] =>
    verb === 'get' && outcome === 'ok' ? [[key, (output as JsonValue[])[i] ?? null]] : [],
  )
}
