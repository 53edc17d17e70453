import { detached } from '../../../../core/base/async-context.ts'
import { textFromBytes } from '../../../../core/base/bytes.ts'
import { randomId } from '../../../../core/block/names.ts'
import { reportFailure } from '../../../../core/contracts/background-failure.ts'
import { isAlthingError } from '../../../../core/contracts/errors.ts'
import type { Timer } from '../../../../core/contracts/world.ts'
import { ServerListener } from '../../../../engines/polling/server-listener.ts'
import type { RunCalls } from './run-calls.ts'

export interface Watcher<State> {
  /** The workflow's name. If it is empty, `id` is that of an update's reply. */
  readonly name: string
  readonly id: string
  /** The kinds of change to watch for, as bits of `runEvents`. */
  readonly events: number
  /** Called with the current state, and after each change that is found. */
  see(state: State | null): void
  /** Called with an error that a retry would not fix. */
  fail?(error: unknown): void
}

interface Watch {
  /** The watch's number, by which a notification names it. */
  readonly ticket: number
  readonly watcher: Watcher<never>
  knownVersion: string | undefined
  /** `again` means that a notification has come during the running check. */
  reading: 'none' | 'running' | 'again'
  dueMs: number
  polls: number
}

/** The polling intervals. Without notifications, as behind a pooler, polls slow down with a wait's age. */
const pollMs = { notified: 5_000, first: 20, max: 1_000, perWatch: 0.5 }
const pollGrowth = 1.25
/** The subscription outlives the last wait by this long, since waits often follow each other. */
const lingerMs = 10_000

/** Watches runs and replies in the tables. Each check also asks to be notified of the next change (`watch_runs`). */
export class RunWatches {
  readonly #calls: RunCalls
  readonly #checks: ReturnType<RunCalls['queueOf']>
  readonly #listener: ServerListener
  readonly #watches = new Map<number, Watch>()
  #lastTicket = 0
  #isListening = false
  #timer: Timer | undefined
  #timerMs = Infinity

  constructor(calls: RunCalls) {
    const { world, connection, closing } = calls.access
    const channel = `althing:${randomId(world)}`
    this.#calls = calls
    this.#checks = calls.queueOf('watch_runs', () => [connection.keepsSession ? channel : null])
    this.#listener = new ServerListener(world, (events) => connection.listenTo(channel, events), {
      listening: () => this.#checkAll(true),
      broken: () => this.#checkAll(false),
      heard: (message) => {
        for (const ticket of textFromBytes(message).split(',')) this.#check(this.#watches.get(Number(ticket)))
      },
    })
    closing.addEventListener('abort', this.close)
  }

  /** Starts watching, and returns a function that stops it. */
  add<State>(watcher: Watcher<State>): () => void {
    const ticket = ++this.#lastTicket
    const watch: Watch = {
      ticket,
      watcher,
      knownVersion: undefined,
      reading: 'none',
      dueMs: Infinity,
      polls: 0,
    }
    this.#watches.set(ticket, watch)
    detached(() => {
      this.#listener.start()
      this.#check(watch)
    })
    return () => {
      if (this.#watches.delete(ticket) && this.#watches.size === 0) this.#wakeAt(this.#nowMs + lingerMs)
    }
  }

  readonly close = (): void => {
    this.#calls.access.closing.removeEventListener('abort', this.close)
    this.#timerMs = -Infinity
    this.#timer?.cancel()
    this.#listener.stop()
    this.#checks.close()
    for (const watch of this.#watches.values()) this.#check(watch)
  }

  get #nowMs(): number {
    return this.#calls.access.world.clock.monotonicMs()
  }

  #checkAll(isListening: boolean): void {
    this.#isListening = isListening
    for (const watch of this.#watches.values()) this.#check(watch)
  }

  /** Reads a watch's state, one read at a time, and schedules its next poll. */
  #check(watch: Watch | undefined): void {
    if (watch === undefined) return
    if (watch.reading !== 'none') return void (watch.reading = 'again')
    watch.reading = 'running'
    watch.dueMs = Infinity
    void this.#read(watch).then((isNotified) => {
      const mustRepeat = watch.reading === 'again'
      watch.reading = 'none'
      if (!this.#watches.has(watch.ticket)) return
      if (mustRepeat) return this.#check(watch)
      const backoffMs = Math.min(pollMs.max, pollMs.first * pollGrowth ** watch.polls++)
      const intervalMs = isNotified ? pollMs.notified : backoffMs
      watch.dueMs = this.#nowMs + Math.max(intervalMs, this.#watches.size * pollMs.perWatch)
      // Checks that are due at about the same time share a statement.
      this.#wakeAt(watch.dueMs + (isNotified ? pollMs.max : pollMs.first))
    })
  }

  /** Reads the state, and resolves with whether a notification will announce the next change. */
  async #read(watch: Watch): Promise<boolean> {
    const { world, connection } = this.#calls.access
    const { ticket, watcher, knownVersion: known } = watch
    const { name, id, events } = watcher
    try {
      const request = { name, id, events, ticket, known }
      const [version, state, isArmed] = (await this.#checks.submit(request, {})) as [string, never, boolean]
      watch.knownVersion = version
      if (version !== known && this.#watches.has(ticket)) watcher.see(state)
      return isArmed && this.#isListening && connection.keepsSession
    } catch (error) {
      if (isAlthingError(error, 'closed') || isAlthingError(error, 'permission-denied')) {
        this.#watches.delete(ticket)
        watcher.fail?.(error)
      } else reportFailure(world, 'could not follow workflows in PostgreSQL; retrying', error)
      return false
    }
  }

  #wakeAt(dueMs: number): void {
    if (dueMs >= this.#timerMs) return
    this.#timer?.cancel()
    this.#timerMs = dueMs
    const { timers } = this.#calls.access.world
    this.#timer = detached(() => timers.after(Math.max(0, dueMs - this.#nowMs), () => this.#poll()))
  }

  #poll(): void {
    this.#timerMs = Infinity
    if (this.#watches.size === 0) {
      this.#isListening = false
      return this.#listener.stop()
    }
    const nowMs = this.#nowMs
    let nextMs = Infinity
    for (const watch of this.#watches.values())
      if (watch.dueMs <= nowMs) this.#check(watch)
      else nextMs = Math.min(nextMs, watch.dueMs)
    this.#wakeAt(Math.max(nextMs, nowMs + pollMs.first))
  }
}
