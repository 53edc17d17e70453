import { detached } from '../../../core/base/async-context.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import type { AnyState } from '../actor-kind.ts'
import { actorLimits, type ActorParts, type Request } from '../actor-parts.ts'
import { Cell, type Partition } from './cell.ts'
import { keptKeyOf, keptResult } from './kept-keys.ts'
import { Loader } from './loader.ts'
import { Mailboxes } from './mailboxes.ts'
import type { OwnerReads } from './owner-reads.ts'
import { Pacer } from './pacer.ts'
import { Packer } from './packer.ts'
import { receiptName } from './receipts.ts'
import { Scheduler } from './scheduler.ts'
import { Turn, type TurnRules } from './turn.ts'
import { type Answer, Write } from './write.ts'
import { Writer } from './writer.ts'

export interface StageOptions {
  readonly host: string
  readonly lease: KeptLease
  readonly signal: AbortSignal
  readonly reads: OwnerReads
  readonly rules: TurnRules
  readonly awakeMax: number
  readonly lingerMs: number
  lost(why: string): void
}

/** A method or a `wake` that has returned a promise. */
export interface Running {
  readonly cell: Cell
  readonly request: Request | undefined
  readonly turn: Turn | undefined
  readonly sinceMs: number
}

/** So many go to sleep in one turn of the event loop, at most. */
const sleepsMax = 10_000
/** So few awake actors do not burden the garbage collector. */
const unpackedMax = 2_000

/** The awake actors of one host. It wakes them, runs one method of each at a time, and puts them to sleep. */
export class Stage {
  readonly running = new Set<Running>()
  readonly #parts: ActorParts
  readonly #options: StageOptions
  readonly #writer: Writer
  readonly #loader: Loader
  readonly #scheduler: Scheduler
  readonly #pacer: Pacer
  readonly #packer: Packer
  readonly #mailboxes: Mailboxes
  /** In the order of the ticks of their last use. */
  readonly #cells = new Map<string, Cell>()
  /** Methods on the stack. The calls that they make finish work that was admitted already. */
  #depth = 0
  #tick = 0

  constructor(parts: ActorParts, options: StageOptions) {
    const { host, lease, signal, reads, lost, lingerMs } = options
    this.#parts = parts
    this.#options = options
    this.#writer = new Writer(parts, {
      host,
      lease: lease.id,
      signal,
      reads,
      lost,
      lingerMs,
      refused: (cell) => this.#drop(cell),
      progressed: () => this.#scheduler.resume(),
    })
    this.#packer = new Packer(parts)
    this.#pacer = new Pacer(parts.world, () => this.#scheduler.resume())
    this.#scheduler = new Scheduler(parts, {
      isBehind: () => this.#writer.isBehind || this.#pacer.isAhead,
      start: (cell, request) => this.#start(cell, request),
    })
    this.#mailboxes = new Mailboxes(parts.world.clock, this.#scheduler.queue.place)
    this.#loader = new Loader(parts, {
      signal,
      reads,
      lingerMs: lingerMs / 2,
      loaded: (cell, state) => this.#wake(cell, state),
      failed: (cell, error) => this.#drop(cell, error),
    })
  }

  get awake(): number {
    return this.#cells.size
  }

  deliver(request: Request, partition: Partition): void {
    const cell = this.#cells.get(request.id)
    const overload = this.#overload(cell)
    if (overload !== undefined) return request.refuse(this.#refusal(overload))
    if (cell === undefined) return this.#admit(request, partition)
    if (cell.usedTick !== this.#tick) {
      cell.usedTick = this.#tick
      this.#cells.delete(cell.id)
      this.#cells.set(cell.id, cell)
    }
    if (cell.phase === 'waking') this.#mailboxes.add(cell, request)
    else this.#schedule(cell, request)
  }

  /** Puts idle actors to sleep, and gives up methods that never end. */
  tick(idleTicks: number): void {
    this.#tick++
    this.#sleepOldest(sleepsMax, this.#tick - idleTicks - 1)
    this.#packer.tick(this.#tick)
    const nowMs = this.#parts.world.clock.monotonicMs()
    for (const running of this.running) {
      const { cell, request, turn, sinceMs } = running
      if (nowMs - sinceMs < actorLimits.methodMsMax || cell.lastWrite !== undefined) continue
      const what = `'${request?.method ?? 'wake'}' of the actor '${cell.id}'`
      const error = refusal(
        'timeout',
        `${what} did not end within ${actorLimits.methodMsMax} ms, and was given up`,
      )
      this.#warn('an actor method timed out and was abandoned', cell, error)
      this.running.delete(running)
      request?.refuse(error)
      this.#drop(cell, request === undefined ? error : undefined)
      if (turn !== undefined) Turn.lose(turn, error.message)
    }
  }

  /** Discards a method of a closed partition. Its call runs again at the next owner. */
  abandon(running: Running): void {
    if (!this.running.delete(running)) return
    running.request?.again(false)
    if (running.turn !== undefined) Turn.lose(running.turn, 'the actor has left this host')
  }

  /** Ends the actors of closed partitions. Their writes must have been stored. */
  dropAll(partitions: readonly Partition[]): void {
    const closed = new Set(partitions)
    for (const cell of this.#cells.values()) if (closed.has(cell.partition)) this.#drop(cell)
  }

  close(): void {
    this.#loader.close()
    this.#writer.close()
    for (const cell of this.#cells.values()) this.#drop(cell)
  }

  #overload(cell: Cell | undefined): string | undefined {
    const { callsMax, mailboxMax, unstoredBytesMax } = actorLimits
    if (this.#mailboxes.count + this.#scheduler.queue.waiting + this.#writer.waitingCount >= callsMax)
      return `${callsMax} calls wait at the actor's host`
    if (this.#writer.unstoredBytes >= unstoredBytesMax) return `${unstoredBytesMax} bytes wait for the store`
    if ((cell?.mailbox?.length ?? 0) >= mailboxMax)
      return `${mailboxMax} calls wait for the actor '${cell?.id}'`
    return undefined
  }

  #refusal(message: string): Error {
    const { place } = this.#scheduler.queue
    place.countShed(this.#parts.world.clock.monotonicMs())
    return refusal('overloaded', message, { place: place.name, retryAfterMs: 1_000 })
  }

  #admit(request: Request, partition: Partition): void {
    const { id } = request
    const cell = new Cell(id, partition, this.#parts.kind.defaults, this.#tick)
    // First, because a `sleep` function may call this very actor.
    this.#cells.set(id, cell)
    this.#mailboxes.add(cell, request)
    this.#loader.add(cell)
    const { awakeMax } = this.#options
    const excess = this.#cells.size - awakeMax
    // Several at once: the search for the oldest passes the gaps that the last ones left.
    if (excess > 0) this.#sleepOldest(excess + Math.min(256, Math.floor(awakeMax / 100)), this.#tick)
  }

  #sleepOldest(count: number, usedTickMax: number): void {
    let left = count
    let looks = count + 1_000
    for (const cell of this.#cells.values()) {
      if (left === 0 || looks-- === 0 || cell.usedTick > usedTickMax) return
      if (cell.phase !== 'idle' || cell.lastWrite !== undefined || cell.mailbox !== undefined) continue
      if (this.#scheduler.has(cell)) continue
      this.#drop(cell)
      left--
    }
  }

  /** A tell is durable and must never be shed. Its backlog waits in the store. */
  #schedule(cell: Cell, request: Request): void {
    if (request.mailKey !== undefined || this.#scheduler.tryEnter(request)) this.#start(cell, request)
    else this.#scheduler.wait(cell, request, this.#depth > 0)
  }

  #start(cell: Cell, request: Request): void {
    if (cell.phase !== 'idle' || cell.mailbox !== undefined) return this.#mailboxes.add(cell, request)
    this.#run(cell, request)
    this.#runQueued(cell)
  }

  #wake(cell: Cell, state: AnyState): void {
    if (cell.phase !== 'waking') return
    if (!cell.partition.isOpen || !this.#options.lease.isValid) return this.#drop(cell)
    cell.state = state
    const awoke = (memory: unknown): void => {
      cell.memory = memory
      if (cell.phase === 'gone') return this.#saySleep(cell)
      cell.phase = 'idle'
      if (this.awake > Math.min(unpackedMax, this.#options.awakeMax / 2)) this.#packer.packSoon(cell)
      for (const request of this.#mailboxes.takeAll(cell)) {
        const isLate = request.deadlineMs <= this.#parts.world.clock.monotonicMs()
        if (isLate || this.#cells.get(cell.id) !== cell) request.again(false)
        else this.#schedule(cell, request)
      }
    }
    const failed = (error: unknown): void => {
      this.#warn("an actor's wake function failed", cell, error)
      this.#drop(cell, error)
    }
    let memory: unknown
    try {
      memory = this.#parts.context(() =>
        this.#parts.kind.wake?.({ id: cell.id, state, token: cell.partition.token }),
      )
    } catch (error) {
      return failed(error)
    }
    if (!isThenable(memory)) return awoke(memory)
    const running = this.#note(cell)
    Promise.resolve(memory)
      .finally(() => this.running.delete(running))
      .then(awoke, failed)
  }

  #note(cell: Cell, request?: Request, turn?: Turn): Running {
    const running = { cell, request, turn, sinceMs: this.#parts.world.clock.monotonicMs() }
    this.running.add(running)
    return running
  }

  #runQueued(cell: Cell): void {
    while (cell.phase === 'idle' && cell.mailbox !== undefined) {
      const request = this.#mailboxes.next(cell)
      if (request !== undefined) this.#run(cell, request)
    }
  }

  #run(cell: Cell, request: Request, isLookedUp = false): void {
    // While the lease holds, no other host can have changed the actor. So a read needs no store.
    if (!cell.partition.isOpen || !this.#options.lease.isValid) return request.again(false)
    if (request.isRepeat || request.key !== undefined) {
      const json = cell.partition.receipts.get(receiptName(request))
      if (json !== undefined) return this.#answerAgain(cell, request, json)
      const keptKey = isLookedUp ? undefined : keptKeyOf(this.#parts.kind, request)
      if (keptKey !== undefined) return this.#lookUp(cell, request, keptKey)
    }
    const method = this.#parts.kind.methods.get(request.method)
    if (method === undefined)
      return request.refuse(refusal('not-found', `the actor's host has no method '${request.method}'`))
    this.#packer.unpack(cell)
    const turn = new Turn(cell, this.#options.rules, request.hops)
    cell.phase = 'busy'
    let result: unknown
    this.#depth++
    try {
      result = request.around(() => method(turn, request.input), this.#parts.context)
    } catch (error) {
      return this.#finish(cell, request, turn, true, error)
    } finally {
      this.#depth--
    }
    if (!isThenable(result)) return this.#finish(cell, request, turn, false, result)
    const running = this.#note(cell, request, turn)
    this.#pacer.started(request.method, running.sinceMs)
    const end = (isThrown: boolean, value: unknown): void => {
      if (!this.running.delete(running)) return
      this.#pacer.ended(request.method, running.sinceMs)
      this.#finish(cell, request, turn, isThrown, value)
      this.#runQueued(cell)
    }
    Promise.resolve(result).then(
      (value) => end(false, value),
      (error: unknown) => end(true, error),
    )
  }

  #answerAgain(cell: Cell, request: Request, json: string): void {
    const value: unknown = json === '' ? undefined : parseExactJson(json)
    this.#writer.answer(cell, { request, isThrown: false, value, json, receipt: undefined })
  }

  /** The actor is busy meanwhile, so no call overtakes this one or stores the same key. */
  #lookUp(cell: Cell, request: Request, keptKey: string): void {
    cell.phase = 'busy'
    const running = this.#note(cell, request)
    const end = (next: () => void): void => {
      if (!this.running.delete(running)) return
      cell.phase = 'idle'
      if (request.deadlineMs <= this.#parts.world.clock.monotonicMs()) request.again(false)
      else next()
      this.#runQueued(cell)
    }
    const { signal } = this.#options
    detached(() => keptResult(this.#parts, keptKey, signal)).then(
      (json) =>
        end(() =>
          json === undefined ? this.#run(cell, request, true) : this.#answerAgain(cell, request, json),
        ),
      (error: unknown) => end(() => (signal.aborted ? request.again(false) : request.refuse(error))),
    )
  }

  #finish(cell: Cell, request: Request, turn: Turn, isThrown: boolean, value: unknown): void {
    const write = Turn.end(turn)
    // The postman logs for tells.
    if (isThrown && request.isAwaitedHere !== true && request.mailKey === undefined)
      this.#warn('a method of an actor threw', cell, value, request.method)
    if (cell.phase === 'gone') return request.again(false)
    let answer: Answer = { request, isThrown, value, json: undefined, receipt: undefined }
    if (!isThrown && (write ?? request.key ?? request.mailKey) !== undefined) {
      try {
        answer = this.#writer.keep(write ?? new Write(cell), request, value)
        cell.state = turn.state
      } catch (error) {
        answer = { ...answer, isThrown: true, value: error }
      }
    }
    if (answer.isThrown && request.mailKey !== undefined)
      this.#writer.keep(new Write(cell), request, undefined)
    cell.phase = 'idle'
    this.#writer.answer(cell, answer)
  }

  /** Its waiting calls fail with the error, or are sent again if there is none. */
  #drop(cell: Cell, error?: unknown): void {
    const { phase } = cell
    if (phase === 'gone') return
    cell.phase = 'gone'
    const mailbox = this.#mailboxes.takeAll(cell).concat(this.#scheduler.withdraw(cell))
    this.#cells.delete(cell.id)
    this.#packer.forget(cell)
    if (phase !== 'idle') for (const running of this.running) if (running.cell === cell) this.abandon(running)
    for (const request of mailbox) {
      if (error === undefined) request.again(false)
      else request.refuse(error)
    }
    if (phase !== 'waking') this.#saySleep(cell)
  }

  #saySleep(cell: Cell): void {
    const warn = (error: unknown): void => this.#warn("an actor's sleep function failed", cell, error)
    try {
      const result: unknown = this.#parts.context(() =>
        this.#parts.kind.sleep?.({
          id: cell.id,
          state: this.#packer.stateOf(cell),
          memory: cell.memory,
        }),
      )
      if (isThenable(result)) result.then(undefined, warn)
    } catch (error) {
      warn(error)
    }
  }

  #warn(message: string, { id }: Cell, error: unknown, method?: string): void {
    logUserError(this.#parts.world, 'warn', message, error, { actors: this.#parts.kind.name, id, method })
  }
}

function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof value === 'object' && typeof (value as PromiseLike<unknown> | null)?.then === 'function'
}
