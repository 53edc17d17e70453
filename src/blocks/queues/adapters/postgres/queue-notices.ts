import { loopFailed } from '../../../../core/contracts/background-failure.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import type { World } from '../../../../core/contracts/world.ts'
import { ServerListener } from '../../../../engines/polling/server-listener.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import type { JobCalls } from './job-calls.ts'

const kinds = ['work', 'taken', 'events'] as const
type Hear = (kind: (typeof kinds)[number]) => void

/** A pooler in transaction mode passes no notification on, so polls are frequent until one has arrived. */
const pollMs = { notified: 1_000, alone: 50 }
const unannouncedMax = 3

/** Tells of changes to queues. Notifications and polls both give `QUEUE/WORK/TAKEN/EVENTS` with three counters, or `QUEUE` for staged jobs. */
export class QueueNotices {
  readonly #world: World
  readonly #calls: JobCalls
  readonly #listener: ServerListener
  readonly #queues = new Map<string, { readonly hearers: Set<Hear>; marks: readonly string[] }>()
  #polling: AbortController | undefined
  #isClosed = false
  #isNotified = false
  /** Polls that found news since the last notification. */
  #unannounced = 0

  constructor({ world, connection, place }: PostgresAccess, calls: JobCalls) {
    this.#world = world
    this.#calls = calls
    const channel = `${place.channel}:jobs`
    const decoder = new TextDecoder()
    this.#listener = new ServerListener(world, (events) => connection.listenTo(channel, events), {
      // Finds out whether notifications arrive.
      listening: () => void calls.select(`pg_notify($1, '')`, [channel]).catch(() => {}),
      heard: (message) => {
        this.#isNotified = true
        this.#unannounced = 0
        this.#tell(decoder.decode(message))
      },
      broken: () => {
        this.#isNotified = false
      },
    })
  }

  /** Begins with every kind. Returns what stops it. */
  listen(queue: string, hear: Hear): () => void {
    const entry = this.#queues.get(queue) ?? { hearers: new Set(), marks: [] }
    this.#queues.set(queue, entry)
    entry.hearers.add(hear)
    queueMicrotask(() => {
      for (const kind of kinds) if (entry.hearers.has(hear)) hear(kind)
    })
    if (this.#polling === undefined && !this.#isClosed) {
      this.#polling = new AbortController()
      this.#listener.start()
      void this.#poll(this.#polling.signal)
    }
    return () => {
      if (entry.hearers.delete(hear) && entry.hearers.size === 0) this.#queues.delete(queue)
      if (this.#queues.size === 0) this.#stop()
    }
  }

  /** Wakes the followers of events, whose next read fails. */
  close(): void {
    this.#isClosed = true
    this.#stop()
    for (const { hearers } of this.#queues.values()) for (const hear of hearers) hear('events')
  }

  #stop(): void {
    this.#listener.stop()
    this.#polling?.abort()
    this.#polling = undefined
    this.#isNotified = false
  }

  async #poll(signal: AbortSignal): Promise<void> {
    for (;;) {
      await pause(this.#world, this.#isNotified ? pollMs.notified : pollMs.alone, signal)
      if (signal.aborted) return
      try {
        const found = await this.#calls.select(`${this.#calls.schema}.poll_queues($1)`, [
          [...this.#queues.keys()],
        ])
        const news = (found as string[]).filter((message) => this.#tell(message))
        if (news.length === 0 || !this.#isNotified || ++this.#unannounced < unannouncedMax) continue
        this.#isNotified = false
        this.#listener.distrust()
      } catch (error) {
        await loopFailed(this.#world, signal, 'could not poll PostgreSQL for new jobs; retrying', error)
        await pause(this.#world, pollMs.notified, signal)
      }
    }
  }

  /** Returns whether the counter of work has moved. */
  #tell(message: string): boolean {
    const [queue = '', ...marks] = message.split('/')
    const entry = this.#queues.get(queue)
    if (entry === undefined) return false
    const isStaged = marks.length === 0
    const news = kinds.filter((kind, i) => (isStaged ? kind !== 'taken' : marks[i] !== entry.marks[i]))
    if (!isStaged) entry.marks = marks
    for (const kind of news) for (const hear of entry.hearers) hear(kind)
    return !isStaged && news.includes('work')
  }
}
