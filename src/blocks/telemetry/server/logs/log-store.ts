import type { Clock, LogLevel } from '../../../../core/contracts/world.ts'
import type { LogLine } from '../../logs/log-line.ts'

export interface LogStoreOptions {
  readonly clock: Pick<Clock, 'monotonicMs'>
  /** Memory for lines, as estimated (default 16 MiB). */
  readonly bytesMax?: number
  /** Lines leave so long after they have come (default a day). */
  readonly maxAgeMs?: number
}

/** What is looked for; absent fields match all. */
export interface LogQuestion {
  /** Part of the message or of a field, in capitals or not. */
  readonly text?: string | undefined
  readonly service?: string | undefined
  /** This one and worse. */
  readonly level?: LogLevel | undefined
  /** Id of a trace. */
  readonly trace?: string | undefined
  /** In milliseconds since 1970. */
  readonly sinceMs?: number | undefined
  readonly untilMs?: number | undefined
  readonly limit: number
}

interface StoredLine {
  readonly line: LogLine
  readonly cameMs: number
  readonly bytes: number
}

const defaults = { bytesMax: 16 * 1_024 * 1_024, maxAgeMs: 24 * 3_600_000 }
const levels: readonly LogLevel[] = ['debug', 'info', 'warn', 'error']

/** Log lines in memory. The first that came leaves first. */
export class LogStore {
  readonly #options: Required<LogStoreOptions>
  readonly #lines: StoredLine[] = []
  #bytes = 0

  constructor({ clock, bytesMax, maxAgeMs }: LogStoreOptions) {
    this.#options = {
      clock,
      bytesMax: bytesMax ?? defaults.bytesMax,
      maxAgeMs: maxAgeMs ?? defaults.maxAgeMs,
    }
  }

  get stats(): { readonly lines: number; readonly bytes: number } {
    return { lines: this.#lines.length, bytes: this.#bytes }
  }

  add(lines: readonly LogLine[]): void {
    const cameMs = this.#options.clock.monotonicMs()
    // A string that was cut from a longer text keeps all of that in memory, uncounted. A copy does not.
    for (const line of structuredClone(lines)) {
      const bytes = bytesOf(line)
      this.#lines.push({ line, cameMs, bytes })
      this.#bytes += bytes
    }
    this.#makeRoom()
  }

  /** The newest that match, newest first. */
  find(question: LogQuestion): LogLine[] {
    this.#makeRoom()
    const isMeant = matcherOf(question)
    const found: LogLine[] = []
    // Lines of several programs come a little out of order: they are put right below.
    for (let i = this.#lines.length - 1; i >= 0 && found.length < question.limit; i--) {
      const { line } = this.#lines[i] as StoredLine
      if (isMeant(line)) found.push(line)
    }
    return newestFirst(found)
  }

  #makeRoom(): void {
    const { clock, bytesMax, maxAgeMs } = this.#options
    const oldestMs = clock.monotonicMs() - maxAgeMs
    let gone = 0
    for (const { cameMs, bytes } of this.#lines) {
      if (this.#bytes <= bytesMax && cameMs > oldestMs) break
      this.#bytes -= bytes
      gone += 1
    }
    if (gone > 0) this.#lines.splice(0, gone)
  }
}

export function newestFirst(lines: readonly LogLine[]): LogLine[] {
  return lines.toSorted((a, b) => b.atMs - a.atMs)
}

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

/** About what a line takes in memory. */
function bytesOf({ message, fields }: LogLine): number {
  let bytes = 250 + message.length
  for (const [key, value] of Object.entries(fields))
    bytes += 40 + key.length + (typeof value === 'string' ? value.length : 0)
  return bytes
}
