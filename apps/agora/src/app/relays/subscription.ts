import { randomBytes } from 'node:crypto'
import { anywhere, type Delivery, isFull, maxSubjects, type Poll } from './fan-out.ts'

/** A feed that is read after subscribing may be this old. The relay replays the rest. */
export const replayMs = 1_000

export interface SubscriptionOptions {
  poll(poll: Poll): Promise<Delivery | null>
  /** All that this worker wants of the relay now. */
  subjects(): Iterable<string>
  deliver(delivery: Delivery): void
}

/** A worker's side of its session with one relay. It delivers each wanted event at least once, or reports a gap. */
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
  #version = 0
  #unanswered: Poll | undefined
  #interrupt: (() => void) | undefined

  constructor(options: SubscriptionOptions) {
    this.#options = options
  }

  set(subject: string, isWanted: boolean): void {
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
        this.#options.deliver(delivery)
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

  /** The relay has moved, and knows nothing of this worker. */
  #restart({ from, changes }: Poll): void {
    this.#replayFrom = Math.min(
      from,
      changes?.from ?? from,
      this.#replayFrom ?? from,
      this.#earlierPosition(),
    )
    this.#changes = new Map(Array.from(this.#options.subjects(), (subject) => [subject, true]))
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
