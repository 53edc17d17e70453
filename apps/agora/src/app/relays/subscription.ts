import { randomBytes } from 'node:crypto'
import { anywhere, type Delivery, everybody, isFull, maxSubjects, type Poll } from './fan-out.ts'
import { RecentEvents } from './recent-events.ts'
import { isOfPage } from './samples.ts'

/** A feed that is read after subscribing may be this old. The relay replays the rest. */
export const replayMs = 1_000
/** A worker takes the whole partition while it has more subjects than the partition has events in this time. */
const breakEvenSeconds = 100
const rateWindowMs = 5_000

export interface SubscriptionOptions {
  poll(poll: Poll): Promise<Delivery | null>
  /** All that this worker wants of the relay now. */
  authors(): Iterable<string>
  pageSubjects(): Iterable<string>
  deliver(delivery: Delivery): void
}

/**
 * A worker's side of its session with one relay. It delivers each wanted event at least once, or reports a gap. With very many
 * authors it takes all events, which costs less than keeping their list on the relay and resending it after each failover.
 */
export class Subscription {
  readonly #options: SubscriptionOptions
  /** True adds a subject, and false removes it. */
  #changes = new Map<string, boolean>()
  /** Set while `#changes` has additions. */
  #replayFrom: number | undefined
  /** The positions of the last {@link replayMs}, after one that is older. */
  readonly #positions = [{ position: anywhere, atMs: Number.NEGATIVE_INFINITY }]
  #from = anywhere
  #session = ''
  #size = 0
  #window: { readonly position: number; readonly atMs: number } | undefined
  /** Set while it takes the whole partition. It replays events for new authors, as the relay does otherwise. */
  #recent: RecentEvents | undefined
  #version = 0
  #unanswered: Poll | undefined
  #interrupt: (() => void) | undefined

  constructor(options: SubscriptionOptions) {
    this.#options = options
  }

  set(subject: string, isWanted: boolean): void {
    this.#size += isWanted ? 1 : -1
    if (this.#recent !== undefined && !isOfPage(subject)) {
      const events = isWanted ? this.#recent.of(subject) : undefined
      if (events !== undefined) queueMicrotask(() => this.#options.deliver({ next: this.#from, events }))
      return
    }
    this.#changes.set(subject, isWanted)
    if (!isWanted) return
    this.#replayFrom ??= this.#earlierPosition()
    this.#interrupt?.()
  }

  /** Polls until nothing more is waiting. Call it again after it resolves or rejects. */
  async receive(): Promise<void> {
    for (;;) {
      const poll = this.#unanswered ?? this.#nextPoll()
      if (poll.changes !== undefined) this.#unanswered = poll
      const delivery = await new Promise<Delivery | null | undefined>((resolve, reject) => {
        this.#interrupt = poll.changes === undefined ? () => resolve(undefined) : undefined
        this.#options.poll(poll).then(resolve, reject)
      })
      this.#unanswered = undefined
      if (delivery === null) this.#restart(poll)
      else if (delivery !== undefined) {
        this.#advance(delivery.next)
        this.#recent?.add(delivery.events)
        this.#options.deliver(delivery)
        this.#chooseBreadth()
        if (!isFull(delivery) && this.#changes.size < maxSubjects) return
      }
    }
  }

  #nextPoll(): Poll {
    const from = this.#from
    if (this.#version === 0) this.#session = randomBytes(6).toString('base64url')
    else if (this.#changes.size === 0) return { session: this.#session, version: this.#version, from }
    const changes = { add: [] as string[], remove: [] as string[], from: this.#replayFrom ?? from }
    for (const [subject, isWanted] of this.#changes) {
      this.#changes.delete(subject)
      if (changes[isWanted ? 'add' : 'remove'].push(subject) >= maxSubjects) break
    }
    if (this.#changes.size === 0) this.#replayFrom = undefined
    return { session: this.#session, version: ++this.#version, from, changes }
  }

  #chooseBreadth(): void {
    const [position, atMs] = [this.#from, performance.now()]
    const before = (this.#window ??= { position, atMs })
    if (atMs - before.atMs < rateWindowMs) return
    this.#window = { position, atMs }
    const eventsPerSecond = (1_000 * (position - before.position)) / (atMs - before.atMs)
    const breakEven = Math.max(maxSubjects, breakEvenSeconds * eventsPerSecond)
    const isWhole = this.#recent !== undefined
    if (isWhole ? this.#size >= breakEven / 4 : this.#size <= breakEven) return
    this.#recent = isWhole ? undefined : new RecentEvents(replayMs)
    this.#restart({ from: position })
  }

  /** Starts a new session, for example because the relay has moved. */
  #restart({ from, changes }: Pick<Poll, 'from' | 'changes'>): void {
    this.#replayFrom = Math.min(
      from,
      changes?.from ?? from,
      this.#replayFrom ?? from,
      this.#earlierPosition(),
    )
    const authors = this.#recent === undefined ? this.#options.authors() : [everybody]
    this.#changes = new Map([...this.#options.pageSubjects(), ...authors].map((subject) => [subject, true]))
    this.#version = 0
  }

  #advance(position: number): void {
    if (position === anywhere) return
    this.#from = position
    this.#positions.push({ position, atMs: performance.now() })
    this.#earlierPosition()
  }

  /** All events before it were committed at least {@link replayMs} ago. */
  #earlierPosition(): number {
    const beforeMs = performance.now() - replayMs
    while ((this.#positions[1]?.atMs ?? Infinity) <= beforeMs) this.#positions.shift()
    return this.#positions[0]?.position ?? anywhere
  }
}
