import { createHash } from 'node:crypto'
import { randomId } from '../../../../core/block/names.ts'
import { loopFailed } from '../../../../core/contracts/background-failure.ts'
import { pause } from '../../../../core/contracts/waiting.ts'
import { ServerListener } from '../../../../engines/polling/server-listener.ts'
import type { PostgresAccess } from '../../../../engines/postgres/open-postgres-store.ts'
import type { JobCalls } from './job-calls.ts'
import type { Address } from './sql/offers.ts'
import { grouped } from '../../../../core/base/grouped.ts'

const kinds = ['work', 'taken', 'events'] as const
type Kind = (typeof kinds)[number]

interface Hearer {
  readonly queue: string
  /** It hears only its own share of the queue's notifications. */
  readonly isAddressed: boolean
  readonly listeners: readonly ServerListener[]
  readonly hear: (kind: Kind, isInitial?: boolean) => void
  marks: readonly string[]
}

/** A pooler in transaction mode passes no notification on, so polls are frequent until one has arrived. */
const pollMs = { notified: 1_000, alone: 50 }
const maxUnannounced = 3
const decoder = new TextDecoder()

/** Tells of changes to queues. Notifications and polls both give `QUEUE/WORK/TAKEN/EVENTS` with three counters, or `QUEUE` for an offer, an end or staged jobs. */
export class QueueNotices {
  readonly #access: PostgresAccess
  readonly #calls: JobCalls
  /** The process notifies itself on this channel, to find out whether notifications arrive. */
  readonly #ownChannel: string
  readonly #probe: ServerListener
  readonly #hearers = new Set<Hearer>()
  #polling: AbortController | undefined
  #isClosed = false
  #isNotified = false
  /** Polls that found new work since the last notification. */
  #unannounced = 0
  /** Polls since the last change. A shared poll slows down with each. */
  #idlePolls = 0

  constructor(access: PostgresAccess, calls: JobCalls) {
    this.#access = access
    this.#calls = calls
    this.#ownChannel = `althing:${randomId(access.world)}`
    this.#probe = this.#listenerOn(this.#ownChannel, () => this.#notifySelf())
  }

  /** Begins with every kind. Returns what stops it. */
  listen(queue: string, addresses: readonly Address[], hear: Hearer['hear']): () => void {
    let connects = 0
    const tellAll = (isInitial: boolean): void => {
      for (const kind of kinds) if (this.#hearers.has(hearer)) hear(kind, isInitial)
    }
    const listeners = addresses.map((address, i) =>
      this.#listenerOn(
        this.#channel(queue, address),
        () => (i === 0 ? tellAll(++connects === 1) : hear('work')),
        (message) => {
          for (const kind of newsIn(message, hearer)) hear(kind)
        },
      ),
    )
    const hearer: Hearer = {
      queue,
      isAddressed: !addresses.includes('all'),
      listeners,
      hear,
      marks: ['', '0'],
    }
    this.#hearers.add(hearer)
    if (!this.#isClosed) for (const listener of listeners) listener.start()
    if (this.#polling === undefined && !this.#isClosed) {
      this.#polling = new AbortController()
      this.#probe.start()
      void this.#poll(this.#polling.signal)
    }
    if (!this.#isNotified && !hearer.isAddressed) queueMicrotask(() => tellAll(true))
    return () => {
      if (!this.#hearers.delete(hearer)) return
      for (const listener of listeners) listener.stop()
      if (this.#hearers.size === 0) this.#stop()
    }
  }

  /** Wakes the followers of events, whose next read fails. */
  close(): void {
    this.#isClosed = true
    this.#stop()
    for (const { hear } of this.#hearers) hear('events')
  }

  get #listeners(): ServerListener[] {
    return [this.#probe, ...[...this.#hearers].flatMap(({ listeners }) => listeners)]
  }

  /** As `notify_queue` names it. */
  #channel(queue: string, address: Address): string {
    const { name, channel } = this.#access.place
    if (!this.#calls.hasOffers) return `${channel}:jobs`
    return `althing:${createHash('sha256').update(`${name}/${queue}/${address}`).digest('hex').slice(0, 24)}`
  }

  #listenerOn(channel: string, listening: () => void, heard?: (message: string) => void): ServerListener {
    const { world, connection } = this.#access
    return new ServerListener(world, (events) => connection.listenTo(channel, events), {
      listening,
      heard: (message) => {
        this.#isNotified = connection.keepsSession
        this.#unannounced = 0
        heard?.(decoder.decode(message))
      },
      broken: () => {
        this.#isNotified = false
      },
    })
  }

  #notifySelf(): void {
    this.#calls.select(`pg_notify($1, '')`, [this.#ownChannel]).catch(() => {})
  }

  #stop(): void {
    for (const listener of this.#listeners) listener.stop()
    this.#polling?.abort()
    this.#polling = undefined
    this.#isNotified = false
  }

  async #poll(signal: AbortSignal): Promise<void> {
    const { world, poll } = this.#access
    const name = `${this.#calls.schema}.poll_queues`
    for (;;) {
      const aloneMs = poll?.pauseMs(pollMs.alone * 1.25 ** this.#idlePolls++) ?? pollMs.alone
      await pause(world, this.#isNotified ? pollMs.notified : aloneMs, signal)
      if (signal.aborted) return
      try {
        const queues = new Set(Array.from(this.#hearers, ({ queue }) => queue))
        const pollAlone = () => this.#calls.select(`${name}($1)`, [[...queues]])
        const found = await (poll?.call(name, [[...queues]]).catch(pollAlone) ?? pollAlone())
        const hasNewWork = this.#tellPolled(found as string[])
        if (!this.#isNotified) continue
        if (this.#unannounced >= maxUnannounced) {
          this.#isNotified = false
          for (const listener of this.#listeners) listener.distrust()
        } else if (hasNewWork && ++this.#unannounced === maxUnannounced) this.#notifySelf()
      } catch (error) {
        await loopFailed(world, signal, 'could not poll PostgreSQL for new jobs; retrying', error)
        await pause(world, pollMs.notified, signal)
      }
    }
  }

  /** Returns whether a counter of work has moved. */
  #tellPolled(messages: readonly string[]): boolean {
    const byQueue = grouped(messages, (message) => message.split('/')[0])
    let hasNewWork = false
    for (const hearer of this.#hearers)
      for (const message of byQueue.get(hearer.queue) ?? []) {
        const isStaged = message === hearer.queue
        const news = newsIn(message, hearer)
        if (news.length > 0) this.#idlePolls = 0
        hasNewWork ||= !isStaged && news.includes('work')
        const isForOthers = hearer.isAddressed && this.#isNotified && !isStaged
        for (const kind of news) if (!isForOthers || kind === 'taken') hearer.hear(kind)
      }
    return hasNewWork
  }
}

function newsIn(message: string, hearer: Hearer): Kind[] {
  const [queue, ...marks] = message.split('/')
  if (queue !== hearer.queue) return []
  if (marks.length === 0) return ['work', 'events']
  const news = kinds.filter((_, i) => marks[i] !== hearer.marks[i])
  hearer.marks = marks
  return news
}
