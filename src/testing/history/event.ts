import type { JsonValue } from '../../core/base/json-value.ts'

/**
 * The outcome of a call, as its caller saw it. `'ok'`: it took effect. `'fail'`: it had no effect, and never
 * will. `'unknown'`: it may have taken effect, or still may.
 */
export type EventOutcome = 'ok' | 'fail' | 'unknown'

/** Records the start of an operation. */
export interface CallEvent {
  /** The id of the calling process, which makes one call at a time. */
  readonly process: string
  readonly type: 'call'
  /** The name of the operation, such as `get` or `put`. */
  readonly op: string
  /** The key that the operation acts on, if any. */
  readonly key?: string
  /** The argument of the operation. */
  readonly value?: JsonValue
  /** When the call began. Any unit and origin will do, if the whole history uses the same. */
  readonly time: number
  /** An optional operation id, which must match that of the return event. */
  readonly id?: string
}

/** Records the completion of a process's pending operation. */
export interface ReturnEvent {
  /** The id of the calling process, which makes one call at a time. */
  readonly process: string
  readonly type: 'return'
  /** The name of the operation, such as `get` or `put`. */
  readonly op: string
  /** The key that the operation acts on, if any. */
  readonly key?: string
  /** The result, when the outcome is `'ok'`. */
  readonly value?: JsonValue
  /** When the call returned, in the history's unit of time. */
  readonly time: number
  readonly id?: string
  /** Whether the call succeeded, failed without effect, or has an unknown outcome. */
  readonly outcome: EventOutcome
  /** A description of why the call failed. */
  readonly error?: string
}

/** One line of a history. The format is documented in `docs/internals/checkers.md`. */
export type HistoryEvent = CallEvent | ReturnEvent

/** Formats an event as one line of JSON, without a newline. */
export function formatEvent(event: HistoryEvent): string {
  return JSON.stringify(event)
}

/** Formats a history as JSON lines, one per event. */
export function formatHistory(events: Iterable<HistoryEvent>): string {
  let text = ''
  for (const event of events) text += `${formatEvent(event)}\n`
  return text
}
