import { errorText } from '../../core/base/error-text.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import type { EventOutcome, HistoryEvent } from './event.ts'
import {
  type Fields,
  mustBe,
  name,
  oneOf,
  optionalName,
  shorten,
  show,
  text,
  tooLarge,
  wrong,
} from './event-fields.ts'
import { type Operation, pairOperations } from './operation.ts'

/** Size limits for parsing a history. Exceeding one throws `too-large`. */
export interface HistoryLimits {
  /** The maximum number of characters in a line. */
  readonly lineCharactersMax: number
  /** The maximum number of events. */
  readonly eventsMax: number
  /** The maximum nesting depth of an event's `value`. */
  readonly depthMax: number
}

/** The default size limits for parsing a history. */
export const historyLimits: HistoryLimits = {
  lineCharactersMax: 4 * 1024 * 1024,
  eventsMax: 10_000_000,
  depthMax: 64,
}

/**
 * Parses a history with one JSON event per line, skipping empty lines. See `docs/internals/checkers.md`.
 * @throws `invalid-argument` or `too-large`, with the line number and field.
 */
export function parseHistory(text: string, limits: HistoryLimits = historyLimits): Operation[] {
  const { events, lines } = parseEvents(text, limits)
  return pairOperations(events, (position) => `line ${lines[position]}`)
}

/** Events, and for each the number of its line. */
export interface PlacedEvents {
  readonly events: readonly HistoryEvent[]
  readonly lines: readonly number[]
}

export function parseEvents(text: string, limits: HistoryLimits): PlacedEvents {
  const events: HistoryEvent[] = []
  const lines: number[] = []
  for (const [line, content] of linesOf(text)) {
    if (content.length > limits.lineCharactersMax) {
      throw tooLarge(`line ${line}`, `more characters (${content.length})`, limits.lineCharactersMax)
    }
    if (content.trim() === '') continue
    if (events.length >= limits.eventsMax) throw tooLarge(`line ${line}`, 'more events', limits.eventsMax)
    events.push(parseEvent(content, line, limits))
    lines.push(line)
  }
  return { events, lines }
}

export function* linesOf(text: string): Generator<[number, string]> {
  let line = 1
  let start = 0
  while (start < text.length) {
    const found = text.indexOf('\n', start)
    const end = found < 0 ? text.length : found
    yield [line, text.slice(start, text[end - 1] === '\r' ? end - 1 : end)]
    line += 1
    start = end + 1
  }
}

/** Parses one line of a history. Throws the same errors as {@link parseHistory}. */
export function parseEvent(
  content: string,
  line: number,
  limits: HistoryLimits = historyLimits,
): HistoryEvent {
  const fields = parseObject(content, line)
  const type = oneOf(fields, 'type', ['call', 'return'] as const, line)
  const value = fields['value'] as JsonValue | undefined
  if (depthOver(value, limits.depthMax)) {
    throw wrong(line, 'value', `is nested deeper than ${limits.depthMax} levels`)
  }
  const key = optionalName(fields, 'key', line)
  const id = optionalName(fields, 'id', line)
  const common = {
    process: name(fields, 'process', line),
    op: text(fields, 'op', line),
    time: time(fields, line),
    key,
    ...(value === undefined ? {} : { value }),
    id,
  }
  if (type === 'call') return { ...common, type }
  const outcome: EventOutcome = oneOf(fields, 'outcome', ['ok', 'fail', 'unknown'] as const, line)
  const error = fields['error']
  return { ...common, type, outcome, ...(typeof error === 'string' ? { error } : {}) }
}

function parseObject(content: string, line: number): Fields {
  let parsed: unknown
  try {
    parsed = JSON.parse(content)
  } catch (cause) {
    const message = `line ${line}: the input is not JSON: ${shorten(errorText(cause))}`
    throw new AlthingError('invalid-argument', message, { cause })
  }
  if (typeof parsed === 'object' && parsed !== null && !Array.isArray(parsed)) return { ...parsed }
  const message = `line ${line}: expected a JSON object, but found ${show(parsed)}`
  throw new AlthingError('invalid-argument', message)
}

function time(fields: Fields, line: number): number {
  const value = fields['time']
  if (typeof value === 'number' && Number.isFinite(value)) return value
  throw wrong(line, 'time', mustBe(value, 'a finite number'))
}

/**
 * Whether a value is nested deeper than `maxDepth`. It uses no recursion, since a hostile value could overflow the
 * stack.
 */
function depthOver(value: unknown, maxDepth: number): boolean {
  let level = [value]
  for (let depth = 0; level.length > 0; depth++) {
    if (depth > maxDepth) return true
    const next: unknown[] = []
    for (const item of level) {
      if (typeof item !== 'object' || item === null) continue
      for (const child of Object.values(item))
        if (typeof child === 'object' && child !== null) next.push(child)
    }
    level = next
  }
  return false
}
