// Calls the functions of a user's aggregate, and checks what they return.
import { copyOf } from '../state/value-codec.ts'
import { notAsync, type Emit, type KeyedEvent, timedEvent } from '../stream-event.ts'
import type { Aggregate, WindowResult } from '../stream-types.ts'

export type AnyAggregate = Aggregate<unknown, unknown, unknown>

export type Merging = Pick<AnyAggregate, 'merge'>

/** Adds an event to a total. Throws if `add` returns nothing, which would restart the total with each event. */
export function addToTotal(aggregate: AnyAggregate, total: unknown, event: KeyedEvent): unknown {
  // The event is a sender's pre-aggregated total. Copy it, since it may go into several windows.
  if (event.count !== undefined) return mergeTotals(aggregate, total, copyOf(event.data))
  const next = aggregate.add(total === undefined ? aggregate.initial() : total, event.data, event)
  if (next === undefined || next instanceof Promise)
    throw new TypeError("an aggregate's add() must return the new total, and must not be async")
  return next
}

export function mergeTotals(aggregate: Merging, earlier: unknown, later: unknown): unknown {
  if (earlier === undefined) return later
  const total = notAsync('merge', aggregate.merge?.(earlier, later))
  if (total === undefined) throw new TypeError("an aggregate's merge() must return the merged total")
  return total
}

export function resultOf(aggregate: AnyAggregate, total: unknown): unknown {
  return aggregate.result === undefined ? total : notAsync('result', aggregate.result(total))
}

/** Emits a window's result. If it replaces an earlier one, `updatedMs` is the event time of the update. */
export function emitWindow(
  emit: Emit,
  aggregate: AnyAggregate,
  { key, startMs, endMs, value: total }: WindowResult<unknown>,
  updatedMs?: number,
): void {
  const isUpdate = updatedMs !== undefined
  const value = resultOf(aggregate, total)
  const data = isUpdate ? { key, startMs, endMs, value, isUpdate } : { key, startMs, endMs, value }
  emit(timedEvent(key, endMs - 1, data, Math.max(endMs - 1, updatedMs ?? 0)))
}
