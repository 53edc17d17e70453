// The invariants of the actor simulation. Each actor keeps a journal of its changes, which are numbered. The store's
// committed log shows what the journals truly were.
import { textFromBytes } from '../../../core/base/bytes.ts'
import type { WatchEvent } from '../../../core/contracts/store.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'
import { isParked } from './slow-tell.ts'

/** Two state fields, which every change writes together. */
export interface JournalState {
  /** The numbers of the changes, in their order. */
  readonly journal: readonly number[]
  readonly head: JournalHead
}

export interface JournalHead {
  readonly length: number
  /** The fencing token of the host that made the last change. */
  readonly token: number
}

/** The journal as a method saw it, or left it. */
export interface JournalView {
  readonly length: number
  readonly last: number
}

export const journalPrefix = '/journals/'

/** Follows the committed log, and checks what actors store and answer. Checks throw {@link InvariantViolation}. */
export class ActorJournals {
  readonly #log: CommittedLog
  readonly #journals = new Map<string, readonly number[]>()
  readonly #heads = new Map<string, JournalHead>()
  readonly #stored = new Set<number>()
  readonly #forbidden = new Set<number>()
  /** For each change sent as a tell: the change that sends it. */
  readonly #causes = new Map<number, number>()
  /** The changes from tells in the revision that is being read. */
  readonly #told: [told: number, cause: number][] = []
  /** The items of each actor's list, which must mirror its journal. */
  readonly #lists = new Map<string, number[]>()
  /** For each change: the tell to the same actor that its caller had awaited before. */
  readonly #awaited = new Map<number, number>()
  #hasParked = false
  #commandsRead = 0

  constructor(log: CommittedLog) {
    this.#log = log
  }

  /** Changes that a stored change has sent as tells, and that are not stored yet. */
  get owed(): readonly number[] {
    this.follow()
    const isOwed = ([told, cause]: [number, number]) => this.#stored.has(cause) && !this.#stored.has(told)
    return [...this.#causes].filter(isOwed).map(([told]) => told)
  }

  /** True once a message was blamed for crashes. Later ones overtake it, like any dead letter. */
  get hasParked(): boolean {
    this.follow()
    return this.#hasParked
  }

  lengthOf(id: string): number {
    this.follow()
    return this.#journals.get(id)?.length ?? 0
  }

  isStored(change: number): boolean {
    this.follow()
    return this.#stored.has(change)
  }

  /** `told` must be stored if `cause` is, and only then. */
  tells(cause: number, told: number): void {
    this.#causes.set(told, cause)
  }

  /** Notes that one caller sends `later` after it has awaited the tell of `earlier`. */
  follows(earlier: number, later: number): void {
    this.#awaited.set(later, earlier)
  }

  /** Notes that a change must never be stored: its method throws, or its caller learnt that nothing changed. */
  forbid(change: number): void {
    this.follow()
    this.#forbidden.add(change)
    if (this.#stored.has(change)) throw failedButStored(change)
  }

  /** Checks a call's answer. `lengthBefore` is the journal's stored length when the call began. */
  checkAnswer(id: string, { length, last }: JournalView, lengthBefore: number, change?: number): void {
    this.follow()
    const stored = length === 0 ? 0 : this.#journals.get(id)?.[length - 1]
    if (stored !== last || (change ?? last) !== last)
      throw new InvariantViolation(
        change === undefined ? 'reads-are-stored' : 'acknowledged-writes',
        `actor ${id} reported ${last} as its state change number ${length}, but the store has ${stored ?? 'none'}`,
      )
    if (length < lengthBefore)
      throw new InvariantViolation(
        'reads-are-current',
        `actor ${id} returned stale state with ${length} changes, although ${lengthBefore} were stored before the call`,
      )
  }

  follow(): void {
    const { commands } = this.#log
    while (this.#commandsRead < commands.length) {
      const events = commands[this.#commandsRead++]?.change?.events ?? []
      for (const id of new Set(events.flatMap((event) => this.#take(event)))) this.#checkParts(id)
    }
  }

  /** Applies an event. Returns the id of the actor that it is about, if any. */
  #take(event: WatchEvent): string[] {
    if (event.type === 'put' && event.kv.key.includes('/journals/dead/'))
      this.#hasParked ||= isParked(textFromBytes(event.kv.value))
    const owner = event.type === 'put' ? /\/(\w+)\tlist\tjournal\t./.exec(event.kv.key)?.[1] : undefined
    if (event.type === 'put' && owner !== undefined) {
      const list = this.#lists.get(owner) ?? []
      list[Number.parseInt(event.kv.key.slice(-11), 36)] = Number(textFromBytes(event.kv.value))
      this.#lists.set(owner, list)
      return [owner]
    }
    if (event.type !== 'put' || !event.kv.key.startsWith(journalPrefix)) return []
    const [part, id = ''] = event.kv.key.slice(journalPrefix.length).split('/')
    const value: unknown = JSON.parse(textFromBytes(event.kv.value))
    if (part === 'head') this.#takeHead(id, value as JournalHead)
    else this.#takeJournal(id, value as readonly number[])
    return [id]
  }

  #takeHead(id: string, head: JournalHead): void {
    const before = this.#heads.get(id)?.token ?? 0
    if (head.token < before)
      throw new InvariantViolation(
        'no-stale-write',
        `actor ${id} wrote with the stale fencing token ${head.token}, after a write with token ${before}`,
      )
    this.#heads.set(id, head)
  }

  #takeJournal(id: string, journal: readonly number[]): void {
    const before = this.#journals.get(id) ?? []
    const lost = before.find((change, place) => journal[place] !== change)
    if (lost !== undefined)
      throw new InvariantViolation(
        'no-stale-write',
        `actor ${id} has overwritten its state change ${lost}, which was already stored`,
      )
    for (const change of journal.slice(before.length)) {
      const cause = this.#causes.get(change)
      if (this.#stored.has(change))
        throw new InvariantViolation(
          'effects-once',
          `actor ${id} has applied the state change ${change} twice`,
        )
      if (this.#forbidden.has(change)) throw failedButStored(change)
      const earlier = this.#awaited.get(change)
      if (earlier !== undefined && !this.#stored.has(earlier) && !this.#hasParked)
        throw new InvariantViolation(
          'awaited-order',
          `actor ${id} has applied the change ${change} before the tell ${earlier}, which its caller had awaited first`,
        )
      this.#stored.add(change)
      if (cause !== undefined) this.#told.push([change, cause])
    }
    this.#journals.set(id, journal)
  }

  #checkParts(id: string): void {
    const inJournal = this.#journals.get(id)?.length
    const inHead = this.#heads.get(id)?.length
    if (inJournal !== inHead)
      throw new InvariantViolation(
        'parts-together',
        `the state fields of actor ${id} were not saved atomically: one lists ${inJournal} changes, but another counts ${inHead}`,
      )
    if (String(this.#lists.get(id)) !== String(this.#journals.get(id)))
      throw new InvariantViolation(
        'collections-commit-with-state',
        `the stored list of actor ${id} differs from its state, although both must be saved atomically`,
      )
    for (const [told, cause] of this.#told.splice(0))
      if (!this.#stored.has(cause))
        throw new InvariantViolation(
          'told-once-stored',
          `an actor received the message ${told}, although the state change that sent it (${cause}) was never stored`,
        )
  }
}

function failedButStored(change: number): InvariantViolation {
  return new InvariantViolation(
    'failed-calls-change-nothing',
    `an actor's state change ${change} was stored, although the call that made it failed`,
  )
}
