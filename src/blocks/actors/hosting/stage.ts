import { detached } from '../../../core/base/async-context.ts'
import { parseExactJson } from '../../../core/base/exact-json.ts'
import { type AlthingError, refusal } from '../../../core/contracts/errors.ts'
import { logUserError } from '../../../core/contracts/log-user-error.ts'
import type { KeptLease } from '../../../core/leases/kept-lease.ts'
import type { AnyState } from '../actor-kind.ts'
import { actorLimits, type ActorParts, builtIn, type Request, shownMethod } from '../actor-parts.ts'
import type { LiveHost } from '../directory.ts'
import { beatsMs } from './batcher.ts'
import { builtInMethods } from './built-in-methods.ts'
import { Cell, type Partition } from './cell.ts'
import type { TurnRules } from './draft.ts'
import { isLongCall, keptKeyOf, KeptResults } from './kept-keys.ts'
import type { LastCalls } from './last-calls.ts'
import { Loader } from './loader.ts'
import { Mailboxes } from './mailboxes.ts'
import {
  cancellation,
  isCancellation,
  lostChanges,
  methodTimeout,
  missingMethod,
  newerState,
  ordinaryFailure,
} from './method-errors.ts'
import { migrated, type OtherVersion } from './migration.ts'
import type { OwnerReads } from './owner-reads.ts'
import { Pacer } from './pacer.ts'
import { Packer } from './packer.ts'
import { discardPendingTells } from './pending-tells.ts'
import { receiptName } from './receipts.ts'
import { redoVersion, remainingSteps } from './redo-log.ts'
import { Scheduler } from './scheduler.ts'
import { TimeSlices } from './time-slices.ts'
import { Turn } from './turn.ts'
import { type Answer, Write } from './write.ts'
import { Writer } from './writer.ts'

export interface StageOptions {
  readonly host: string
  readonly lease: KeptLease
  readonly signal: AbortSignal
  readonly reads: OwnerReads
  readonly rules: TurnRules
  readonly awakeMax: number
  readonly lingerMs: number | undefined
  mask(): string
  lost(why: string): void
  /** These tells to the actor have been deleted without running. */
  discarded(cell: Cell, keys: readonly string[]): void
  stored(write: Write): void
  /** Starts moving the partition to a host that passes the test. False if there is none. */
  upgrade(partition: Partition, isAble: (host: LiveHost) => boolean): boolean
}

/** A method or a `wake` that has returned a promise. */
export interface Running {
  readonly cell: Cell
  readonly request: Request | undefined
  readonly turn: Turn | undefined
  readonly sinceMs: number
  /** It runs beside other methods. */
  readonly isReader: boolean
  /** Its signal has fired. `cancels` are answered when it has ended. */
  cut?: { error: AlthingError; readonly atMs: number; readonly cancels: Request[] }
}

/** A method that takes less is cheap to run again. */
export const quickMs = 500

/** So many go to sleep in one turn of the event loop, at most. */
const sleepsMax = 500
/** So few awake actors do not burden the garbage collector. */
const unpackedMax = 2_000
/** The memory of an actor whose `sleep` must not run. */
const neverWoke = Symbol('neverWoke')

/** The awake actors of one host. It wakes them, runs one method of each at a time, and puts them to sleep. */
export class Stage {
  readonly running = new Set<Running>()
  /** For each asynchronous method that has ended, whether it was always quick. */
  readonly isQuick = new Map<string, boolean>()
  /** Set when the host starts to close. */
  lastCalls: LastCalls | undefined
  readonly #parts: ActorParts
  readonly #options: StageOptions
  readonly #writer: Writer
  readonly #loader: Loader
  readonly #kept: KeptResults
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
    const { host, lease, signal, reads, lost, stored, lingerMs, mask } = options
    this.#parts = parts
    this.#options = options
    this.#writer = new Writer(options.rules, {
      host,
      lease: lease.id,
      signal,
      reads,
      lost,
      stored,
      lingerMs,
      mask,
      // Only a migration or a redo log writes while its actor wakes.
      refused: (cell, error) => this.#drop(cell, cell.phase === 'waking' ? error : undefined),
      progressed: () => this.#scheduler.resume(),
    })
    this.#kept = new KeptResults(parts, reads)
    this.#packer = new Packer(parts)
    this.#pacer = new Pacer(parts.world, () => this.#scheduler.resume())
    this.#scheduler = new Scheduler(parts, {
      isBehind: () => this.#writer.isBehind || this.#pacer.isAhead,
      start: (cell, request) => this.#start(cell, request),
    })
    this.#mailboxes = new Mailboxes(parts.world.clock, this.#scheduler.queue.place)
    this.#loader = new Loader(parts, {
      reads,
      lingerMs: (lingerMs ?? beatsMs.short) / 2,
      commits: () => this.#writer.beat,
      loaded: (cell, state, other) => this.#wake(cell, state, other),
      schema: () => options.rules.schema(),
      failed: (cell, error) => this.#failWake(cell, error),
    })
  }

  get awake(): number {
    return this.#cells.size
  }

  get isStored(): boolean {
    return this.#writer.unstoredBytes === 0
  }

  deliver(request: Request, partition: Partition): void {
    const cell = this.#cells.get(request.id)
    if (this.#interrupts(cell, request)) return
    if (partition.seat?.isStalled === true) return request.again(false)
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

  /** For a partition that has moved. An actor that stayed behind can still be read and cancelled. */
  deliverLate(request: Request): void {
    const cell = this.#cells.get(request.id)
    if (cell?.extras?.fence === undefined) return request.again(false)
    if (request.method === builtIn.timerFailed && cell.phase === 'idle')
      return this.#invoke(cell, request, false)
    if (cell.phase !== 'busy') return request.again(false)
    if (this.#interrupts(cell, request)) return
    if (this.#isReader(cell, request) && this.#options.lease.isValid) this.#invoke(cell, request, true)
    else request.again(false)
  }

  /** True if this host lacks the method, and the partition will move to a host that has it. */
  movesFor(partition: Partition, method: string): boolean {
    if (this.#parts.kind.methods.has(method)) return false
    return this.#options.upgrade(partition, ({ methods }) => methods?.includes(method) === true)
  }

  deleteWithNext(partition: Partition, key: string): Promise<boolean> {
    return this.#writer.deleteWithNext(partition, key)
  }

  /** A write can wait out any outage of its home. Until it is stored, only its receipt stops a repeat. */
  ageReceipts(partitions: Iterable<Partition>): void {
    const overdue = this.#writer.overdue()
    for (const partition of partitions) if (!overdue.has(partition)) partition.receipts.age()
  }

  /** Puts idle actors to sleep, and stops methods that exceed their timeout. */
  tick(idleTicks: number): void {
    this.#tick++
    this.#writer.tick()
    this.#sleepIdle(this.#tick - idleTicks - 1)
    this.#packer.tick(this.#tick)
    const nowMs = this.#parts.world.clock.monotonicMs()
    const { timeoutMs } = this.#parts.kind
    for (const running of this.running) {
      const { cell, request, turn, sinceMs, cut } = running
      const limitMs = turn === undefined ? Math.max(timeoutMs, actorLimits.timeoutMsMax) : timeoutMs
      if (cut !== undefined) {
        if (nowMs - cut.atMs >= actorLimits.unwindMs) this.#endCut(running, true)
      } else if (nowMs - sinceMs >= limitMs && (turn !== undefined || cell.lastWrite === undefined)) {
        const error = methodTimeout(cell.id, request?.method ?? 'wake', limitMs)
        this.#warn('an actor method timed out and was abandoned', cell, error)
        running.cut = { error, atMs: nowMs, cancels: [] }
        if (turn === undefined) this.#endCut(running, true)
        else Turn.lose(turn, lostChanges(cell.id, error.message))
      }
    }
  }

  /** Discards a method of a closed partition. Its call runs again at the next owner. */
  abandon(running: Running): void {
    const { cell, request, turn, cut } = running
    if (!this.#forget(running)) return
    if (cut === undefined) request?.again(false)
    else request?.refuse(cut.error)
    for (const cancel of cut?.cancels ?? []) cancel.again(false)
    if (turn !== undefined) Turn.lose(turn, lostChanges(cell.id, 'the actor has left this host'))
  }

  /** Ends the actors of closed partitions, except those that stay behind. Their writes must have been stored. */
  async dropAll(partitions: readonly Partition[]): Promise<void> {
    const closed = new Set(partitions)
    const cells = [...this.#cells.values()].filter(({ partition }) => closed.has(partition))
    await new TimeSlices(this.#parts.world).forEach(cells, (cell) => {
      if (cell.extras?.fence === undefined) this.#drop(cell)
      else for (const request of this.#mailboxes.takeAll(cell)) request.again(false)
    })
  }

  /** For an actor that stayed behind. False while it still has work. */
  dropIfDone(cell: Cell): boolean {
    if (this.#isDone(cell)) this.#drop(cell)
    return cell.phase === 'gone'
  }

  close(): void {
    this.lastCalls?.close()
    this.#loader.close()
    this.#writer.close()
    for (const cell of this.#cells.values()) this.#drop(cell)
  }

  #isDone(cell: Cell): boolean {
    if (cell.phase !== 'idle' || cell.lastWrite !== undefined || cell.mailbox !== undefined) return false
    return (cell.extras?.readers ?? 0) === 0 && !this.#scheduler.has(cell)
  }

  #isReader(cell: Cell, { method, mailKey }: Request): boolean {
    const { readOnly } = this.#parts.kind
    return (
      readOnly.size > 0 && readOnly.has(method) && mailKey === undefined && cell.extras?.isRetired !== true
    )
  }

  /** Cancels the running method if the request asks for that. True if the request needs nothing more. */
  #interrupts(cell: Cell | undefined, request: Request): boolean {
    const isCancel = request.method === builtIn.cancel
    if (!isCancel && (request.method !== builtIn.destroy || request.isRepeat)) return false
    if (!isCancel && cell !== undefined) for (const tell of this.#mailboxes.takeTells(cell)) tell.again(false)
    const running = [...this.running].find((each) => each.cell === cell && !each.isReader)
    const method = running?.request?.method ?? ''
    if (running?.turn === undefined || method === builtIn.destroy || method === builtIn.timerFailed) {
      if (isCancel) request.succeed(false, undefined)
      return isCancel
    }
    const error = cancellation(request.id, method)
    running.cut ??= { error, atMs: this.#parts.world.clock.monotonicMs(), cancels: [] }
    running.cut.error = error
    if (isCancel) running.cut.cancels.push(request)
    Turn.lose(running.turn, error)
    return isCancel
  }

  /** Ends a method that was cancelled or timed out. One that is still running must not share `memory` with the next. */
  #endCut(running: Running, isStillRunning: boolean): void {
    const { cell, request, turn, cut, isReader } = running
    if (cut === undefined || !this.#forget(running)) return
    if (request === undefined) return this.#failWake(cell, cut.error)
    if (turn === undefined || !isCancellation(cut.error)) {
      if (!isReader) this.#retire(cell)
      return request.refuse(cut.error)
    }
    cell.extend().isRetired = isStillRunning
    this.#finish(cell, request, turn, true, cut.error)
    for (const cancel of cut.cancels) this.#answerAgain(cell, cancel, 'true')
    this.#runQueued(cell)
  }

  #retire(cell: Cell): void {
    cell.extend().isRetired = true
    if (cell.lastWrite === undefined) this.#drop(cell)
    else void cell.lastWrite.ended.then(() => this.#drop(cell))
  }

  #overload(cell: Cell | undefined): string | undefined {
    const { callsMax, mailboxMax, unstoredBytesMax } = actorLimits
    if (this.#mailboxes.count + this.#scheduler.queue.waiting + this.#writer.waitingCount >= callsMax)
      return `${callsMax} calls are already waiting at the actor's host; retry later`
    if (this.#writer.unstoredBytes >= unstoredBytesMax)
      return `${unstoredBytesMax} bytes of actors' changes are waiting to be stored; retry later`
    if ((cell?.mailbox?.length ?? 0) >= mailboxMax)
      return `${mailboxMax} calls are already waiting for the actor '${cell?.id}'; retry later`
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
    if (excess > 0) this.#sleepOldest(excess + Math.min(256, Math.floor(awakeMax / 100)), this.#tick, 1_000)
  }

  #sleepIdle(usedTickMax: number): void {
    if (this.#sleepOldest(sleepsMax, usedTickMax))
      this.#parts.world.timers.immediate(() => this.#sleepIdle(usedTickMax))
  }

  /** True if it found that many. */
  #sleepOldest(count: number, usedTickMax: number, maxBusy = 10_000): boolean {
    let left = count
    let looks = count + maxBusy
    for (const cell of this.#cells.values()) {
      if (left === 0 || looks-- === 0 || cell.usedTick > usedTickMax) break
      if (!this.#isDone(cell)) continue
      this.#drop(cell)
      left--
    }
    return left === 0
  }

  /** A tell is durable and must never be shed. Its backlog waits in the store. */
  #schedule(cell: Cell, request: Request): void {
    if (request.mailKey !== undefined || this.#scheduler.tryEnter(request)) this.#start(cell, request)
    else this.#scheduler.wait(cell, request, this.#depth > 0)
  }

  #start(cell: Cell, request: Request): void {
    const isBusy = cell.phase !== 'idle' || cell.mailbox !== undefined
    if (isBusy && !this.#isReader(cell, request)) return this.#mailboxes.add(cell, request)
    this.#run(cell, request)
    this.#runQueued(cell)
  }

  #wake(cell: Cell, state: AnyState, other?: OtherVersion): void {
    if (cell.phase !== 'waking') return
    if (!cell.partition.isOpen || !this.#options.lease.isValid) return this.#drop(cell)
    cell.state = state
    if (other?.version === redoVersion) return void this.#redo(cell)
    if (other !== undefined) return void this.#migrate(cell, other)
    const awoke = (memory: unknown): void => {
      cell.memory = memory
      if (cell.phase !== 'waking') return this.#saySleep(cell)
      cell.phase = 'idle'
      if (this.awake > Math.min(unpackedMax, this.#options.awakeMax / 2)) this.#packer.packSoon(cell)
      for (const request of this.#mailboxes.takeAll(cell)) {
        const isLate = request.deadlineMs <= this.#parts.world.clock.monotonicMs()
        if (isLate || this.#cells.get(cell.id) !== cell) request.again(false)
        else this.#schedule(cell, request)
      }
    }
    const failed = (error: unknown): void => {
      this.#warn("an actor's wake function failed while the actor was being loaded into memory", cell, error)
      this.#failWake(cell, error)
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

  /** Finishes a large call that was interrupted after its commit, and loads the actor again. */
  async #redo(cell: Cell): Promise<void> {
    try {
      const steps = await remainingSteps(Turn.draft(new Turn(cell, this.#options.rules)))
      if (cell.phase !== 'waking' || !cell.partition.isOpen) return this.#drop(cell)
      for (const step of steps) this.#writer.add(step)
    } catch (error) {
      return this.#failWake(cell, error)
    }
    await cell.lastWrite?.ended
    if (cell.phase === 'waking') this.#loader.add(cell)
  }

  async #migrate(cell: Cell, other: OtherVersion): Promise<void> {
    const { kind, context } = this.#parts
    if (other.version > kind.version) {
      const isMoving = this.#options.upgrade(cell.partition, ({ version = 1 }) => version >= other.version)
      return this.#failWake(cell, isMoving ? undefined : newerState(cell.id, other.version, kind.version))
    }
    const running = this.#note(cell)
    try {
      const turn = await context(() => migrated(cell, this.#options.rules, other))
      if (!this.#forget(running)) return
      if (!cell.partition.isOpen) return this.#drop(cell)
      this.#writer.add(Turn.complete(turn))
      Turn.adopt(turn)
    } catch (error) {
      this.#forget(running)
      this.#warn(
        "an actor's migrate function failed to upgrade its stored state to the current version",
        cell,
        error,
      )
      return this.#failWake(cell, error)
    }
    await cell.lastWrite?.ended
    this.#wake(cell, cell.state)
  }

  /** An actor that cannot wake can still be destroyed. */
  #failWake(cell: Cell, error: unknown): void {
    if (cell.phase !== 'waking') return
    const destroy = cell.mailbox?.find(
      ({ method, deadlineMs }) => method === builtIn.destroy && deadlineMs > 0,
    )
    if (error === undefined || destroy === undefined || !cell.partition.isOpen) return this.#drop(cell, error)
    const others = this.#mailboxes.takeAll(cell).filter((each) => each !== destroy)
    cell.memory = neverWoke
    cell.extend().isRetired = true
    this.#invoke(cell, destroy, false)
    for (const request of others) request.refuse(error)
  }

  #note(cell: Cell, request?: Request, turn?: Turn, isReader = false): Running {
    const running = { cell, request, turn, isReader, sinceMs: this.#parts.world.clock.monotonicMs() }
    this.running.add(running)
    if (isReader) cell.extend().readers++
    return running
  }

  /** False if it has been given up already. */
  #forget(running: Running): boolean {
    if (!this.running.delete(running)) return false
    if (running.isReader) running.cell.extend().readers--
    return true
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
    if (this.lastCalls?.admits(request) === false) return request.again(false)
    if (this.#isReader(cell, request)) return this.#invoke(cell, request, true)
    if (request.isRepeat || request.key !== undefined) {
      const { partition } = cell
      const name = receiptName(request)
      const json = partition.receipts.get(name)
      if (json !== undefined) return this.#answerAgain(cell, request, json)
      const unread = partition.receipts.unreadWith(name)
      if (unread !== undefined)
        return this.#lookUp(cell, request, () => unread.read().then(() => undefined), isLookedUp)
      const isNew = isLookedUp || (!request.isRepeat && isLongCall(request))
      const keptKey = isNew ? undefined : keptKeyOf(this.#parts.kind, request)
      if (keptKey !== undefined)
        return this.#lookUp(cell, request, () => this.#kept.get(partition, keptKey), true)
    }
    this.#invoke(cell, request, false)
  }

  #invoke(cell: Cell, request: Request, isReader: boolean): void {
    const method = this.#parts.kind.methods.get(request.method) ?? this.#builtIn(cell, request)
    if (method === undefined)
      return this.movesFor(cell.partition, request.method)
        ? request.again(false)
        : request.refuse(missingMethod(request.method))
    this.#packer.unpack(cell)
    const turn = new Turn(cell, this.#options.rules, request.hops, isReader)
    if (!isReader) cell.phase = 'busy'
    let result: unknown
    let isThrown = false
    this.#depth++
    try {
      const { lastCalls } = this
      const run = (): unknown => method(turn, request.input as never)
      result = request.around(lastCalls === undefined ? run : () => lastCalls.run(run), this.#parts.context)
    } catch (error) {
      isThrown = true
      result = error
    }
    this.#depth--
    const rest = isThrown ? undefined : isThenable(result) ? result : Turn.load(turn)?.then(() => result)
    if (rest !== undefined) this.#await(this.#note(cell, request, turn, isReader), request, turn, rest)
    else if (isReader) this.#finishRead(cell, request, isThrown, result)
    else this.#finish(cell, request, turn, isThrown, result)
  }

  #builtIn(cell: Cell, { method, mailKey }: Request): ReturnType<typeof builtInMethods.get> {
    if (method !== builtIn.destroy) return builtInMethods.get(method)
    return async (turn) => {
      await discardPendingTells(Turn.draft(turn), mailKey, this.#writer, (keys) =>
        this.#options.discarded(cell, keys),
      )
      turn.destroy()
    }
  }

  #await(running: Running, request: Request, turn: Turn, result: PromiseLike<unknown>): void {
    const { cell, sinceMs } = running
    const { method } = request
    this.#pacer.started(method, sinceMs)
    const end = (isThrown: boolean, value: unknown): void => {
      if (running.cut !== undefined) return this.#endCut(running, false)
      if (!this.#forget(running)) return
      this.#pacer.ended(method, sinceMs)
      const isQuick = this.#parts.world.clock.monotonicMs() - sinceMs < quickMs
      if (!isQuick || !this.isQuick.has(method)) this.isQuick.set(method, isQuick)
      if (running.isReader) return this.#finishRead(cell, request, isThrown, value)
      this.#finish(cell, request, turn, isThrown, value, isQuick)
      this.#runQueued(cell)
    }
    const fail = (error: unknown): void => end(true, ordinaryFailure(error))
    Promise.resolve(result).then((value) => {
      const loading = Turn.load(turn)
      return loading === undefined ? end(false, value) : loading.then(() => end(false, value), fail)
    }, fail)
  }

  #answerAgain(cell: Cell, request: Request, json: string): void {
    const value: unknown = json === '' ? undefined : parseExactJson(json)
    this.#writer.answer(cell, { request, isThrown: false, value, json, receipt: undefined })
  }

  /** The actor is busy meanwhile, so no call overtakes this one or stores the same key. */
  #lookUp(cell: Cell, request: Request, find: () => Promise<string | undefined>, isLookedUp: boolean): void {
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
    detached(find).then(
      (json) =>
        end(() =>
          json === undefined ? this.#run(cell, request, isLookedUp) : this.#answerAgain(cell, request, json),
        ),
      (error: unknown) => end(() => (signal.aborted ? request.again(false) : request.refuse(error))),
    )
  }

  #finishRead(cell: Cell, request: Request, isThrown: boolean, value: unknown): void {
    if (isThrown) this.#logThrown(cell, request, value)
    if (cell.phase === 'gone') request.again(false)
    else this.#writer.answer(cell, { request, isThrown, value, json: undefined, receipt: undefined })
  }

  #finish(cell: Cell, request: Request, turn: Turn, isThrown: boolean, value: unknown, isQuick = true): void {
    const write = Turn.end(turn)
    if (isThrown) this.#logThrown(cell, request, value)
    if (cell.phase === 'gone') return request.again(false)
    let answer: Answer = { request, isThrown, value, json: undefined, receipt: undefined }
    const key = isQuick && isLongCall(request) ? undefined : request.key
    if (!isThrown && (write ?? key ?? request.mailKey) !== undefined) {
      try {
        answer = this.#writer.keep(Turn.complete(turn), request, value)
        Turn.adopt(turn)
      } catch (error) {
        answer = { ...answer, isThrown: true, value: error }
      }
    }
    const isRetried = answer.isThrown && request.isRetried?.(answer.value) === true
    if (answer.isThrown && request.mailKey !== undefined && !isRetried)
      this.#writer.keep(new Write(cell), request, undefined)
    if (cell.extras?.isRetired === true) this.#retire(cell)
    else cell.phase = 'idle'
    // At once, so that the sender's next tell does not overtake this one.
    if (isRetried) request.refuse(answer.value)
    else this.#writer.answer(cell, answer)
  }

  /** A local caller gets the stack itself, and the postman logs for tells. */
  #logThrown(cell: Cell, request: Request, error: unknown): void {
    if (request.isAwaitedHere !== true && request.mailKey === undefined && !isCancellation(error))
      this.#warn('a method of an actor threw', cell, error, shownMethod(request.method))
  }

  /** Its waiting calls fail with the error, or are sent again if there is none. */
  #drop(cell: Cell, error?: unknown): void {
    const { phase } = cell
    if (phase === 'gone') return
    cell.phase = 'gone'
    const mailbox = this.#mailboxes.takeAll(cell).concat(this.#scheduler.withdraw(cell))
    this.#cells.delete(cell.id)
    this.#packer.forget(cell)
    if (phase !== 'idle' || (cell.extras?.readers ?? 0) > 0)
      for (const running of this.running) if (running.cell === cell) this.abandon(running)
    for (const request of mailbox) {
      if (error === undefined) request.again(false)
      else request.refuse(error)
    }
    if (phase !== 'waking' && cell.memory !== neverWoke) this.#saySleep(cell)
  }

  #saySleep(cell: Cell): void {
    if (this.#parts.kind.sleep === undefined) return
    const warn = (error: unknown): void =>
      this.#warn(
        "an actor's sleep function failed while the actor was being unloaded from memory",
        cell,
        error,
      )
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
