// The delivery state of one partition's letters, for `DeliveryLoop`. A letter is a stored tell, timer or effect.
import { TransientMap, TransientSet } from '../../../core/base/transient.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import type { Timer } from '../../../core/contracts/world.ts'
import type { Failure } from '../dead-letters.ts'
import type { Partition } from '../placement/partition.ts'
import type { Failures } from '../retry-policy.ts'
import type { HomeLink } from '../storage/home-link.ts'
import type { UpcomingTimers } from './upcoming-timers.ts'

export interface Letter extends Pick<Failure, 'actor' | 'type' | 'target' | 'input'> {
  readonly kv: KeyValue
  /** The letters of one actor and flow are delivered in order. `''` is ordered with all of the actor's flows. */
  readonly flow: string
  /** The limit that the sender has set, if any. */
  readonly maxAttempts?: number | undefined
  deliver(delivery: Delivery): void
}

/** One attempt at a letter. It ends with exactly one of `done`, `later` and `failed`. */
export interface Delivery {
  readonly partition: Partition
  /** True once the letter must not start any more. */
  readonly isWithdrawn: () => boolean
  /** Reports that the letter waits for its actor, or that its method waits for something outside this host. */
  readonly waits: () => void
  /** Reports that the letter's key has been deleted. */
  readonly done: () => void
  /** Reports that the letter did not start, so no attempt is counted. */
  readonly later: () => void
  readonly failed: (error: unknown) => void
}

export interface TellRetry {
  /** Names the method and its error. */
  readonly failure: string
  readonly waitMs: number
}

/** A hold: the flow waits until the letter at `key` can be tried again. */
interface Hold {
  readonly key: string
  readonly untilMs: number
}

interface ActorLetters {
  readonly inFlight: TransientSet<Letter>
  readonly holds: Map<string, Hold>
  /** True if some of the actor's letters were left in the store, because too many were in flight. */
  hasBacklog: boolean
}

/** One scan of a queue from its first key to its last. */
export interface Pass {
  next: string
  /** The revision of the first read. Newer keys wait: an earlier one of their flow may be behind the cursor. */
  revision: number | undefined
  /** The epoch of the partition's store when the pass began. */
  readonly epoch: number | undefined
  limit: number
  /** Actors whose letters this pass leaves alone. */
  readonly skipped: Set<string>
  /** True for the first pass after a takeover, which finds the letters that a former owner may have been running. */
  readonly isFirst: boolean
}

const maxPerActor = 1_024
const maxArrivedBytes = 64 * 1024

/** Tracks which letters of one partition are in flight or wait for a retry. All others are only in the store. */
export class DeliveryQueue {
  readonly partition: Partition
  /** Keys that a read may still find, and that must not be delivered again. */
  readonly taken = new TransientSet<string>()
  /** The taken keys that a read which starts now would no longer find. */
  readonly done: string[] = []
  /** Letters in flight for less than a second. Only these count as load, so slow ones do not block other actors. */
  readonly recent = new TransientSet<Letter>()
  readonly attempts = new Map<string, Failures & { readonly failure: string }>()
  pass: Pass | undefined
  /** True if another pass is needed. */
  needsPass = false
  /** The last pass took every letter up to this revision. `undefined` if some may be waiting in the store. */
  completeAt: number | undefined
  isReading = false
  hasBeenRead = false
  watch: { readonly home: HomeLink; stop(): void } | undefined
  alarm: { readonly atMs: number; readonly timer: Timer } | undefined
  /** Timers that were read but not fired. Set only between passes. */
  upcoming: UpcomingTimers | undefined
  readonly #byActor = new TransientMap<string, ActorLetters>()
  /** New letters that a commit or the watch has reported with their contents. */
  #arrived: KeyValue[] = []
  #arrivedBytes = 0

  constructor(partition: Partition) {
    this.partition = partition
  }

  get hasArrivals(): boolean {
    return this.#arrived.length > 0
  }

  /** True if `upcoming` needs attention: its first timer is due, or none is left. */
  get hasDueTimer(): boolean {
    return this.upcoming !== undefined && this.upcoming.alarm === undefined
  }

  /** Forgets a deleted timer, which a read in flight may still find. */
  forgetTimer(key: string): void {
    this.upcoming?.delete(key)
    if (this.isReading) this.forget('', [key])
  }

  dropUpcoming(): void {
    this.upcoming?.alarm?.cancel()
    this.upcoming = undefined
  }

  arrive(kv: KeyValue): void {
    this.#arrivedBytes += kv.key.length + kv.value.length
    if (this.#arrivedBytes > maxArrivedBytes) this.needsPass = true
    else this.#arrived.push(kv)
  }

  /** Call it between passes. Returns the letters that a pass would add, or `undefined` if only a pass can know. */
  takeArrivals(): KeyValue[] | undefined {
    const arrived = this.#arrived
    const { completeAt } = this
    this.#arrived = []
    this.#arrivedBytes = 0
    if (this.needsPass || completeAt === undefined || this.partition.elsewhere.size > 0) return undefined
    // A report can come after a pass has delivered its letter.
    return arrived.filter((kv) => kv.modRevision > completeAt).sort((a, b) => (a.key < b.key ? -1 : 1))
  }

  /** Call it while no read is in flight. */
  forgetDone(): void {
    for (const key of this.done.splice(0)) this.taken.delete(key)
  }

  /** Marks a letter as in flight. Returns false if it must stay in the store for now. */
  take(letter: Letter, skipped: Pass['skipped']): boolean {
    if (skipped.has(letter.actor) || this.isHeld(letter)) return false
    const letters = this.#lettersOf(letter)
    if (letters.inFlight.size >= maxPerActor) {
      letters.hasBacklog = true
      skipped.add(letter.actor)
      return false
    }
    letters.inFlight.add(letter)
    this.recent.add(letter)
    this.taken.add(letter.kv.key)
    return true
  }

  /** Marks a letter as ended. Returns true if it is time to read more of its actor's letters. */
  end(letter: Letter): boolean {
    const letters = this.#lettersOf(letter)
    letters.inFlight.delete(letter)
    this.recent.delete(letter)
    this.done.push(letter.kv.key)
    if (letters.inFlight.size + letters.holds.size === 0) this.#byActor.delete(letter.actor)
    if (!letters.hasBacklog || letters.inFlight.size > maxPerActor / 2) return false
    letters.hasBacklog = false
    return true
  }

  /** True if this letter, or an earlier one of its flow, waits for a retry. */
  isHeld({ actor, flow, kv }: Letter): boolean {
    const holds = this.#byActor.get(actor)?.holds
    if (holds === undefined || holds.size === 0) return false
    const relevant = flow === '' ? [...holds.values()] : [holds.get(flow), holds.get('')]
    return relevant.some((hold) => hold !== undefined && hold.key <= kv.key)
  }

  /** Describes the retry that a flow is waiting for, if any. */
  retryOf(actor: string, flow: string, nowMs: number): TellRetry | undefined {
    const { key = '', untilMs = Infinity } = this.#byActor.get(actor)?.holds.get(flow) ?? {}
    const { failure } = this.attempts.get(key) ?? {}
    return failure === undefined || untilMs === Infinity ? undefined : { failure, waitMs: untilMs - nowMs }
  }

  hold(letter: Letter, untilMs: number): void {
    const { holds } = this.#lettersOf(letter)
    const { key } = letter.kv
    if (key <= (holds.get(letter.flow)?.key ?? key)) holds.set(letter.flow, { key, untilMs })
  }

  /** Forgets deleted letters. A read in flight may still find them, and their flows need not wait for retries. */
  forget(actor: string, keys: readonly string[]): void {
    for (const key of keys) {
      this.taken.add(key)
      this.done.push(key)
      this.attempts.delete(key)
    }
    const holds = this.#byActor.get(actor)?.holds
    for (const [flow, { key }] of holds ?? []) if (keys.includes(key)) holds?.set(flow, { key, untilMs: 0 })
  }

  /** Ends the holds that have expired. Call it only between passes. Returns when to call it again. */
  releaseHolds(nowMs: number): number {
    let nextMs = Infinity
    if (this.#byActor.size === 0) this.attempts.clear()
    for (const [actor, { holds, inFlight }] of this.#byActor.entries()) {
      for (const [flow, { key, untilMs }] of holds) {
        // A later letter that is still in a mailbox would overtake the retry.
        const isBehind = (each: Letter): boolean =>
          each.kv.key >= key && (flow === '' || each.flow === '' || each.flow === flow)
        if (untilMs > nowMs) nextMs = Math.min(nextMs, untilMs)
        else if ([...inFlight].some(isBehind)) nextMs = Math.min(nextMs, nowMs + 1_000)
        else holds.delete(flow)
      }
      if (holds.size + inFlight.size === 0) this.#byActor.delete(actor)
    }
    return nextMs
  }

  #lettersOf({ actor }: Letter): ActorLetters {
    let letters = this.#byActor.get(actor)
    letters ??= { inFlight: new TransientSet(), holds: new Map(), hasBacklog: false }
    this.#byActor.set(actor, letters)
    return letters
  }
}
