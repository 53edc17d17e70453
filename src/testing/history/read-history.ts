import type { JsonValue } from '../../core/base/json-value.ts'
import { AlthingError } from '../../core/contracts/errors.ts'
import { DataReader } from './data-reader.ts'
import { show } from './event-fields.ts'
import { jepsenEvents } from './jepsen-events.ts'
import { isJepsenLog, jepsenLogRecords } from './jepsen-log.ts'
import { type Operation, pairOperations } from './operation.ts'
import { type HistoryLimits, historyLimits, type PlacedEvents, parseEvents } from './parse-history.ts'

/** The file formats that {@link readHistory} recognizes. */
export type HistoryFormat = 'althing' | 'jepsen-edn' | 'jepsen-json' | 'jepsen-log' | 'porcupine-kv'

/** Options for {@link readHistory}. */
export interface ReadHistoryOptions {
  /** Whether each value is a `[key value]` pair, as written by `jepsen.independent`. Default: false. */
  readonly isIndependent?: boolean
  /** Size limits for the history. Default: `historyLimits`. */
  readonly limits?: HistoryLimits
}

/** A parsed history file. */
export interface HistoryFile {
  readonly format: HistoryFormat
  readonly operations: readonly Operation[]
  /** The value of a key before its first change, if the format defines one. */
  readonly initial?: JsonValue
  /** Returns the line number of an operation in the history file. */
  readonly lineOf: (operation: Operation) => number | undefined
}

/**
 * Parses a history in Althing's, Jepsen's or Porcupine's format, detected from the content.
 * @throws `invalid-argument` or `too-large`, with the line number.
 */
export function readHistory(given: string, options: ReadHistoryOptions = {}): HistoryFile {
  const text = given.replace(/^\uFEFF/, '')
  const format = formatOf(text)
  const { events, lines } = eventsOf(text, format, options)
  const operations = pairOperations(events, (position) => `line ${lines[position]}`)
  // Operations are numbered by the time of their call, then by its position.
  const callLines = events
    .flatMap(({ type, time }, position) => (type === 'call' ? [{ time, line: lines[position] }] : []))
    .sort((a, b) => a.time - b.time)
  const lineOf = ({ index }: Operation): number | undefined => callLines[index]?.line
  const isPorcupine = format === 'jepsen-edn' && operations.length > 0 && operations.every(isPorcupineKv)
  return isPorcupine
    ? { format: 'porcupine-kv', initial: '', operations, lineOf }
    : { format, operations, lineOf }
}

/** Guesses the format from the start: an array of JSON objects, EDN, one JSON object a line, or else a Jepsen log. */
function formatOf(text: string): HistoryFormat {
  const start = Math.max(0, text.search(/\S/))
  const head = text.slice(start, start + 65_536)
  if (/^\[\s*\{\s*"/.test(head)) return 'jepsen-json'
  if (/^(?:[;(#]|\{\s*:|\[\s*[;#{\]])/.test(head)) return 'jepsen-edn'
  if (head.startsWith('{') || head.trim() === '') {
    const type = /"type"\s*:\s*"(call|return|invoke|ok|fail|info)"/.exec(head)?.[1] ?? 'call'
    return type === 'call' || type === 'return' || isOurEvent(head) ? 'althing' : 'jepsen-json'
  }
  if (isJepsenLog(text)) return 'jepsen-log'
  const line = text.slice(0, start).split('\n').length
  const allowed = "one JSON event a line, Jepsen's EDN, JSON or log, or a log of porcupine"
  const found = show(head.split(/\r?\n/, 1)[0])
  throw new AlthingError(
    'invalid-argument',
    `line ${line}: the input has ${found}, but a history must be ${allowed}`,
  )
}

/** Recognizes our format even if the first event's value has a `type` of its own. */
function isOurEvent(head: string): boolean {
  const [first = ''] = head.split('\n', 1)
  return /"type"\s*:\s*"call"/.test(first) && /"op"\s*:/.test(first)
}

function eventsOf(text: string, format: HistoryFormat, options: ReadHistoryOptions): PlacedEvents {
  const { limits = historyLimits, isIndependent = false } = options
  const { depthMax, eventsMax } = limits
  if (format === 'althing') {
    if (!isIndependent) return parseEvents(text, limits)
    throw new AlthingError(
      'invalid-argument',
      "the independent option applies only to Jepsen's formats; in Althing's format, set the key field of each event",
    )
  }
  const records =
    format === 'jepsen-log'
      ? jepsenLogRecords(text, depthMax)
      : new DataReader(text, { notation: format === 'jepsen-json' ? 'JSON' : 'EDN', depthMax }).members()
  return jepsenEvents(records, isIndependent, eventsMax)
}

/** Porcupine's store holds only strings, and returns `""` for a key that nobody wrote. */
function isPorcupineKv({ op, key, input, output, outcome }: Operation): boolean {
  if (key === undefined) return false
  if (op === 'get') return outcome !== 'ok' || typeof output === 'string'
  return (op === 'put' || op === 'append') && typeof input === 'string'
}
