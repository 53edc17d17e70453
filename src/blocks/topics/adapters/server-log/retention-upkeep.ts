import { sharedAbortController } from '../../../../core/base/shared-abort.ts'
import { asAlthingError } from '../../../../core/contracts/errors.ts'
import type { NewRecord, TopicSettings } from '../../../../core/contracts/log.ts'
import { recordBytes } from '../../../../core/contracts/log-arguments.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { Timer } from '../../../../core/contracts/world.ts'
import type { LogCalls } from './log-calls.ts'
import type { LogServer } from './log-server.ts'

const everyMs = { min: 100, max: 60_000 }
/** A partition may exceed its retention by about this share. */
const slack = 0.1

/** After this many appended bytes, the topic is swept early. `Infinity` if its size does not matter. */
function sweepBytes({ retentionBytes = Infinity, compact }: TopicSettings): number {
  return Math.min(retentionBytes * slack, compact === true ? 1_000_000 : Infinity)
}

/** A topic that has a retention or is compacted. Each has its own timer for the next sweep. */
interface Followed {
  settings: TopicSettings
  /** The bytes that this log has appended since the last sweep. */
  bytes: number
  /** Absent during a sweep. */
  timer?: Timer | undefined
}

/** Deletes old records on servers that do not. Every open log does so for all topics, even those it does not use. */
export class RetentionUpkeep {
  readonly #calls: LogCalls
  readonly #server: LogServer
  readonly #topics = new Map<string, Followed>()
  readonly #closing = sharedAbortController()

  constructor(calls: LogCalls, server: LogServer) {
    this.#calls = calls
    this.#server = server
    void this.#findTopics()
  }

  follow(settings: TopicSettings): void {
    const known = this.#topics.get(settings.name)
    const topic = known ?? { settings, bytes: 0 }
    topic.settings = settings
    if (settings.retentionMs === undefined && sweepBytes(settings) === Infinity) return
    this.#topics.set(settings.name, topic)
    if (known === undefined || known.timer !== undefined) this.#sweepIn(topic, everyMs.min)
  }

  appended(name: string, records: readonly NewRecord[]): void {
    const topic = this.#topics.get(name)
    if (topic === undefined) return
    const maxBytes = sweepBytes(topic.settings)
    if (maxBytes === Infinity || topic.bytes > maxBytes) return
    for (const record of records) topic.bytes += recordBytes(record)
    if (topic.bytes > maxBytes && topic.timer !== undefined) this.#sweepIn(topic, everyMs.min)
  }

  close(): void {
    this.#closing.abort()
    for (const { timer } of this.#topics.values()) timer?.cancel()
  }

  async #findTopics(): Promise<void> {
    const { signal } = this.#closing
    while (!signal.aborted) {
      try {
        for (const topic of await this.#calls.run('read', {}, () => this.#server.topics())) this.follow(topic)
      } catch (error) {
        this.#report(error)
      }
      await pause(this.#calls.world, everyMs.max, signal)
    }
  }

  #sweepIn(topic: Followed, delayMs: number): void {
    topic.timer?.cancel()
    if (this.#closing.signal.aborted) return
    topic.timer = this.#calls.world.timers.after(delayMs, () => void this.#sweep(topic))
  }

  async #sweep(topic: Followed): Promise<void> {
    const { settings } = topic
    topic.timer = undefined
    topic.bytes = 0
    try {
      await this.#calls.run('change', { timeoutMs: everyMs.max }, async (call) =>
        this.#server.applyRetention?.(settings, call),
      )
    } catch (error) {
      if (asAlthingError(error).code === 'not-found' && topic.settings === settings) {
        this.#topics.delete(settings.name)
        return
      }
      this.#report(error)
      this.#sweepIn(topic, everyMs.max)
      return
    }
    const { retentionMs = Infinity } = topic.settings
    const delayMs = topic.bytes > sweepBytes(topic.settings) ? 0 : retentionMs * slack
    this.#sweepIn(topic, Math.max(everyMs.min, Math.min(delayMs, everyMs.max)))
  }

  #report(cause: unknown): void {
    const { code, message } = asAlthingError(cause)
    if (code === 'closed' || code === 'not-found') return
    const text = 'could not delete expired topic messages; trying again at the next interval'
    this.#calls.world.logger.log('warn', text, { code, reason: message })
  }
}
