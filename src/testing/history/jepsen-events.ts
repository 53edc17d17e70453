import type { JsonValue } from '../../core/base/json-value.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import type { PlacedValue } from './data-reader.ts'
import type { HistoryEvent } from './event.ts'
import {
  type Fields,
  mustBe,
  name,
  oneOf,
  optionalName,
  show,
  text,
  tooLarge,
  wrong,
} from './event-fields.ts'
import type { PlacedEvents } from './parse-history.ts'

const outcomes = { ok: 'ok', fail: 'fail', info: 'unknown' } as const
/** In Jepsen's format, the value in a call of these operations is only a placeholder. */
const readOperations = new Set(['read', 'get', 'dequeue', 'generate'])
/** The value in a completion of these operations repeats the argument, and is not a result. */
const writeOperations = new Set(['write', 'put', 'append', 'add', 'remove', 'enqueue', 'release'])
const stepVerbs: Readonly<Record<string, string>> = {
  r: 'get',
  read: 'get',
  w: 'put',
  write: 'put',
  append: 'append',
}

/**
 * Converts Jepsen's operations to our events, without those of the nemesis. Their position in the file serves as
 * their time, since Jepsen's `:time` is taken before an operation joins the history, and may disagree with that
 * order.
 */
export function jepsenEvents(
  records: Iterable<PlacedValue>,
  isIndependent: boolean,
  maxEvents: number,
): PlacedEvents {
  const events: HistoryEvent[] = []
  const lines: number[] = []
  for (const { value, line } of records) {
    if (typeof value !== 'object' || value === null || Array.isArray(value)) {
      const allowed = 'a map with process, type, f and value'
      const message = `line ${line}: the input has ${show(value)}, but an operation must be ${allowed}`
      throw new AlthingError('invalid-argument', message)
    }
    const fields = value as Fields
    if (fields['process'] === 'nemesis') continue
    if (events.length >= maxEvents) throw tooLarge(`line ${line}`, 'more events', maxEvents)
    events.push(eventOf(isIndependent ? withKeyFromPair(fields, line) : fields, events.length, line))
    lines.push(line)
  }
  return { events, lines }
}

function eventOf(fields: Fields, time: number, line: number): HistoryEvent {
  const type = oneOf(fields, 'type', ['invoke', 'ok', 'fail', 'info'], line)
  const op = text(fields, 'f', line)
  const common = { process: name(fields, 'process', line), op, key: optionalName(fields, 'key', line), time }
  const value = fields['value'] as JsonValue | undefined
  if (type === 'invoke') return { ...common, type: 'call', value: argumentOf(op, value, line) }
  const result = type === 'ok' ? resultOf(op, value, line) : undefined
  return { ...common, type: 'return', outcome: outcomes[type], value: result }
}

function argumentOf(op: string, value: JsonValue | undefined, line: number): JsonValue | undefined {
  if (op !== 'txn') return readOperations.has(op) ? undefined : value
  return stepsOf(value, line).map(([verb, key, given]) => (verb === 'get' ? [verb, key] : [verb, key, given]))
}

function resultOf(op: string, value: JsonValue | undefined, line: number): JsonValue | undefined {
  if (op === 'txn') return stepsOf(value, line).map(([verb, , seen]) => (verb === 'get' ? seen : null))
  if (op === 'cas') return value !== false
  if (readOperations.has(op)) return value ?? null
  return writeOperations.has(op) ? undefined : value
}

function stepsOf(value: JsonValue | undefined, line: number): (readonly [string, string, JsonValue])[] {
  const allowed = 'a list of steps [f key value], where f is r, read, w, write or append'
  if (!Array.isArray(value)) throw wrong(line, 'value', mustBe(value, allowed))
  return value.map((step: JsonValue, i) => {
    const [f, key, given = null] = Array.isArray(step) ? (step as readonly JsonValue[]) : []
    const verb = typeof f === 'string' && Object.hasOwn(stepVerbs, f) ? stepVerbs[f] : undefined
    if (verb !== undefined && (typeof key === 'string' || typeof key === 'number'))
      return [verb, String(key), given]
    throw wrong(line, 'value', `has a wrong step ${i + 1}; it must be ${allowed}`)
  })
}

/** A completion that is not `ok` may hold an error instead of the pair. Its call has named the key already. */
function withKeyFromPair(fields: Fields, line: number): Fields {
  const { value: pair, type } = fields
  if (type === 'fail' || type === 'info') return fields
  if (Array.isArray(pair) && pair.length === 2) return { ...fields, key: pair[0], value: pair[1] }
  throw wrong(line, 'value', mustBe(pair, 'a pair [key value] in a history of independent keys'))
}
