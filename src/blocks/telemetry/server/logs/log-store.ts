import type { Clock, LogLevel } from '../../../../core/contracts/world.ts'
import type { LogLine } from '../../logs/log-line.ts'
import type { LogQuestion } from './log-form.ts'

export interface LogStoreOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** The estimated memory that the lines may use. Default: 16 MiB. */
  readonly bytesMax?: number
  /** How long a line is kept after its arrival. Default: a day. */
  readonly maxAgeMs?: number
}

interface StoredLine {
  readonly line: LogLine
  readonly arrivedMs: number
  readonly bytes: number
}

const defaults = { bytesMax: 16 * 1_024 * 1_024, maxAgeMs: 24 * 3_600_000 }
const levels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

/** Keeps a node's log lines in memory, within limits on size and age. The oldest are dropped first. */
export class LogStore {
  readonly #options: Required<LogStoreOptions>
  readonly #lines: StoredLine[] = []
  #bytes = 0

  constructor({ clock, bytesMax = defaults.bytesMax, maxAgeMs = defaults.maxAgeMs }: LogStoreOptions) {
    this.#options = { clock, bytesMax, maxAgeMs }
  }

  get stats(): { readonly lines: number; readonly bytes: number } {
    return { lines: this.#lines.length, bytes: this.#bytes }
  }

  add(lines: readonly LogLine[]): void {
    const arrivedMs = this.#options.clock.monotonicMs()
    // Copy the lines: a string sliced from a longer text would keep all of that text in memory, uncounted.
    for (const line of structuredClone(lines)) {
      const bytes = bytesOf(line)
      this.#lines.push({ line, arrivedMs, bytes })
      this.#bytes += bytes
    }
    this.#makeRoom()
  }

  /** Returns the newest matching lines, newest first. */
  find(question: LogQuestion): LogLine[] {
    this.#makeRoom()
    const matches = matcherOf(question)
    const found: LogLine[] = []
    // Lines from several programs arrive slightly out of order, so the result is sorted below.
    for (let i = this.#lines.length - 1; i >= 0 && found.length < question.limit; i--) {
      const { line } = this.#lines[i] as StoredLine
      if (matches(line)) found.push(line)
    }
    return newestFirst(found)
  }

  #makeRoom(): void {
    const { clock, bytesMax, maxAgeMs } = this.#options
    const oldestMs = clock.monotonicMs() - maxAgeMs
    let gone = 0
    for (const { arrivedMs, bytes } of this.#lines) {
      if (this.#bytes <= bytesMax && arrivedMs > oldestMs) break
      this.#bytes -= bytes
      gone += 1
    }
    if (gone > 0) this.#lines.splice(0, gone)
  }
}

export function newestFirst(lines: readonly LogLine[]): LogLine[] {
  return lines.toSorted((a, b) => b.atMs - a.atMs)
}

/** `text` is sought in the message and the fields, ignoring case. `level` is the minimum. */
function matcherOf({ text = '', service, level = 'debug', trace, ...times }: LogQuestion) {
  const { sinceMs = 0, untilMs = Infinity } = times
  const sought = text.toLowerCase()
  const minLevel = levels.indexOf(level)
  const has = (value: unknown): boolean => String(value).toLowerCase().includes(sought)
  return (line: LogLine): boolean =>
    (service === undefined || line.service === service) &&
    (trace === undefined || line.traceId === trace) &&
    levels.indexOf(line.level) >= minLevel &&
    line.atMs >= sinceMs &&
    line.atMs <= untilMs &&
    (sought === '' || has(line.message) || Object.values(line.fields).some(has))
}

/** Estimates a line's size in memory. */
function bytesOf({ message, fields }: LogLine): number {
  // The numbers are the rough overhead of a line and of a field.
  let bytes = 250 + message.length
  for (const [key, value] of Object.entries(fields))
    bytes += 40 + key.length + (typeof value === 'string' ? value.length : 0)
  return bytes
}
