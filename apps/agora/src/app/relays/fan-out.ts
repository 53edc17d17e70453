import { setImmediate as endOfTurn } from 'node:timers/promises'
import type { Post } from '../agents/records.ts'
import { type AgentEvent, isPost } from './event-log.ts'
import { bySubject, sampleOf, subjectsOf } from './samples.ts'

/** A worker's request for events. Subjects are handles, or those of {@link subjectsOf}. Repeating a poll is harmless. */
export interface Poll {
  readonly session: string
  /** 1 starts the session, and each poll with changes adds one. */
  readonly version: number
  /** The `next` of the last reply, or {@link anywhere}. */
  readonly from: number
  readonly changes?: {
    readonly add: readonly string[]
    readonly remove: readonly string[]
    /** The events of the added subjects start here. */
    readonly from: number
  }
}

export interface Delivery {
  readonly next: number
  readonly events: readonly AgentEvent[]
  /** For open pages. */
  readonly sample?: readonly Post[]
  /** Some of the requested events are no longer kept. */
  readonly hasGap?: true
}

/** Asks for the kept posts of some authors. Repeat it from the reply's `next` while {@link isFull}. */
export interface Replay {
  readonly authors: readonly string[]
  readonly sinceMs: number
  readonly from: number
}

/** The position of a worker that has had no reply yet. */
export const anywhere = -1

/** The subject that stands for all authors. */
export const everybody = '*'

const wants = (subjects: ReadonlySet<string>, { author }: AgentEvent): boolean =>
  subjects.has(everybody) || subjects.has(author)

interface Session {
  readonly subjects: Set<string>
  version: number
  polledMs: number
  wake?: (() => void) | undefined
}

interface Entry {
  readonly position: number
  readonly event: AgentEvent
  readonly subjects: readonly string[]
}

/** A relay moves only once its polls have ended, so this also bounds that pause. */
const waitMs = 2_000
const sessionMs = 60_000
/** These keep a reply below the limit of an actor's result. */
const maxDelivered = 200
const maxSampled = 50
/** This keeps a request below the limit of an actor's input. */
export const maxSubjects = 5_000
export const keptEvents = 2_500

/** Hands each worker the events of the authors that it has subscribed to, once for all their followers there. */
export class FanOut {
  next: number | undefined
  readonly #sessions = new Map<string, Session>()
  readonly #entries: Entry[] = []
  #first = 0
  #isClosed = false

  begin(position: number): void {
    this.#first = position
    this.next = position
  }

  take(event: AgentEvent, position: number): void {
    const subjects = isPost(event) ? subjectsOf(event) : []
    this.#entries.push({ position, event, subjects })
    this.next = position + 1
    const isTrimmed = this.#entries.length >= 2 * keptEvents
    if (isTrimmed) this.#first = (this.#entries.splice(0, keptEvents).at(-1) as Entry).position + 1
    for (const { subjects: wanted, wake } of this.#sessions.values())
      if (isTrimmed || wants(wanted, event) || subjects.some((each) => wanted.has(each))) wake?.()
  }

  /** Without changes or events, it waits for one. `null` asks the worker to start a new session. */
  poll(poll: Poll): Delivery | null | Promise<Delivery> {
    const session = this.#sessionOf(poll)
    if (session === undefined) return null
    const delivery = this.#deliveryOf(session, poll)
    const hasNews = delivery.events.length > 0 || delivery.sample !== undefined || delivery.hasGap === true
    if (hasNews || poll.changes !== undefined || this.#isClosed) return delivery
    return this.#nextEvent(session).then(() => this.#deliveryOf(session, poll))
  }

  replay({ authors, sinceMs, from }: Replay): Delivery {
    const first = this.#entries.find(({ event }) => isPost(event) && event.atMs >= sinceMs)
    const start = Math.max(from, first?.position ?? Infinity)
    return this.#deliveryOf({ subjects: new Set(authors) }, { from: start })
  }

  /** Polls no longer wait. */
  close(): void {
    this.#isClosed = true
    for (const { wake } of this.#sessions.values()) wake?.()
  }

  #sessionOf({ session: id, version, changes }: Poll): Session | undefined {
    const polledMs = performance.now()
    if (version === 1 && changes !== undefined && !this.#sessions.has(id)) {
      for (const [other, old] of this.#sessions)
        if (polledMs - old.polledMs > sessionMs) this.#sessions.delete(other)
      this.#sessions.set(id, { subjects: new Set(), version, polledMs })
    }
    const session = this.#sessions.get(id)
    if (session === undefined || version < session.version) return undefined
    if (version > session.version + (changes === undefined ? 0 : 1)) return undefined
    session.wake?.()
    session.version = version
    session.polledMs = polledMs
    for (const subject of changes?.add ?? []) session.subjects.add(subject)
    for (const subject of changes?.remove ?? []) session.subjects.delete(subject)
    return session
  }

  async #nextEvent(session: Session): Promise<void> {
    await new Promise<void>((resolve) => {
      const timer = setTimeout(() => session.wake?.(), waitMs)
      session.wake = () => {
        session.wake = undefined
        clearTimeout(timer)
        resolve()
      }
    })
    // The rest of the event's batch goes with it.
    await endOfTurn()
  }

  #deliveryOf(
    { subjects }: Pick<Session, 'subjects'>,
    { from, changes }: Pick<Poll, 'from' | 'changes'>,
  ): Delivery {
    const added = new Set(changes?.add)
    const start = Math.min(from, changes?.from ?? from)
    const events: AgentEvent[] = []
    const shown: Post[] = []
    let next = this.next ?? anywhere
    let previous = anywhere
    for (const entry of this.#entries.slice(
      this.#entries.findLastIndex((each) => each.position < start) + 1,
    )) {
      if (events.length >= maxDelivered && entry.position > previous) {
        next = entry.position
        break
      }
      previous = entry.position
      const wanted = entry.position < from ? added : subjects
      if (wants(wanted, entry.event)) events.push(entry.event)
      if (entry.subjects.some((each) => wanted.has(each))) shown.push(entry.event as Post)
    }
    const hasGap = [from, start].some((position) => position !== anywhere && position < this.#first)
    return {
      next,
      events,
      ...(shown.length > 0 && { sample: samplesOf(shown, subjects) }),
      ...(hasGap && { hasGap }),
    }
  }
}

/** A full reply means that more events are waiting. */
export const isFull = ({ events }: Delivery): boolean => events.length >= maxDelivered

/** The union of a sample for each subject, oldest first. */
function samplesOf(posts: readonly Post[], wanted: ReadonlySet<string>): Post[] {
  const groups = [...bySubject(posts.toReversed())].filter(([subject]) => wanted.has(subject))
  const sampled = new Set(groups.flatMap(([, group]) => sampleOf(group)))
  return posts.filter((post) => sampled.has(post)).slice(-maxSampled)
}
