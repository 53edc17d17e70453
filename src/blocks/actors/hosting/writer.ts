import { SlotTable } from '../../../core/base/slot-table.ts'
import { type AlthingError, asAlthingError, refusal } from '../../../core/contracts/errors.ts'
import { limitsOf } from '../../../core/contracts/store.ts'
import { beginOperation } from '../../../core/contracts/tracing.ts'
import { actorLimits, type ActorParts, type Request, shownMethod } from '../actor-parts.ts'
import { messageJson } from '../wire.ts'
import { inTraceOf } from './batch-trace.ts'
import { Batcher, type Beat, laneCount } from './batcher.ts'
import { Cell, type Partition } from './cell.ts'
import { Committer, type CommitterOptions } from './committer.ts'
import { keepMsOf, keptKeyOf } from './kept-keys.ts'
import type { TurnRules } from './draft.ts'
import { enableVersions, hasVersions } from './migration.ts'
import { withRedoLog } from './redo-log.ts'
import { receiptName } from './receipts.ts'
import { type Answer, fitsBeside, give, roomOf, type Size, Write } from './write.ts'
import type { HomeLink } from './home-link.ts'
import type { Seat } from './seat.ts'

export interface WriterOptions extends CommitterOptions {
  readonly lingerMs: number | undefined
  /** The state of this actor in memory is ahead of the store for good. */
  refused(cell: Cell, error: AlthingError | undefined): void
  /** A write has been stored. */
  stored(write: Write): void
  /** A batch has been stored or refused. */
  progressed(): void
  /** This host cannot know any more what the store holds. */
  lost(why: string): void
}

const storeWait = {
  name: 'althing.actors.store',
  kind: 'client',
  attributes: { 'peer.service': 'the store' },
} as const
const nothing: Size = { operations: 0, bytes: 0, receiptBytes: 0 }

/** Stores the changes of many actors in one transaction, and then gives the answers that waited for them. */
export class Writer {
  /** Answers that wait for a write. */
  waitingCount = 0
  unstoredBytes = 0
  readonly #kind: ActorParts['kind']
  readonly #room: Size
  readonly #options: WriterOptions
  readonly #parts: TurnRules
  readonly #main: HomeLink
  readonly #batchers = new Map<HomeLink, Batcher<Write>>()
  /** The oldest write of each actor that has any. */
  readonly #heads = new SlotTable<Write>()
  /** Those that waited for a stalled home at the last tick. */
  #stalledCount = 0
  readonly #seenHeads = new WeakSet<Write>()
  /** Counts across homes, because it names receipts, which move between them. */
  #batchCount = 0

  constructor(parts: TurnRules, options: WriterOptions) {
    this.#parts = parts
    this.#main = options.reads.homes.linkTo(parts.store)
    this.#kind = parts.kind
    this.#options = options
    this.#room = roomOf(limitsOf(parts.store.capabilities))
  }

  /** Of the commits to the main store. */
  get beat(): Beat | undefined {
    return this.#batchers.get(this.#main)
  }

  tick(): void {
    if (this.#options.reads.homes.locator.homes === undefined) return
    this.#stalledCount = [...this.#heads.unordered()].filter(
      ({ cell }) => cell.partition.seat?.isStalled,
    ).length
    this.#options.progressed()
  }

  /** The partitions with a write that has been waiting since the last call. */
  overdue(): Set<Partition> {
    const partitions = new Set<Partition>()
    for (const head of this.#heads.unordered()) {
      if (this.#seenHeads.has(head)) partitions.add(head.cell.partition)
      this.#seenHeads.add(head)
    }
    return partitions
  }

  /** Every lane has full batches waiting, so running more methods would store nothing sooner. */
  get isBehind(): boolean {
    return (
      this.#heads.size - this.#stalledCount >=
        4 * laneCount * this.#room.operations * (this.#batchers.size || 1) ||
      this.unstoredBytes >= actorLimits.unstoredBytesMax
    )
  }

  /** Takes the changes of a call, with what keeps the call from running twice. Throws before it changes anything. */
  keep(write: Write, request: Request, value: unknown): Answer {
    const { receipts } = write.cell.partition
    const json = request.mailKey === undefined ? messageJson('the result', value) : ''
    const receipt = request.mailKey === undefined ? receiptName(request) : undefined
    if (receipt === undefined) write.put(request.mailKey as string, undefined)
    else write.addReceipt(receipt, json)
    const room = this.#room
    const writes = this.#split(write, request)
    const commit = writes[0]
    if (receipt !== undefined) receipts.set(receipt, json)
    const keptKey = keptKeyOf(this.#kind, request)
    if (keptKey !== undefined) {
      commit.putIfRoom(keptKey, Buffer.from(json), room)
      commit.keepMs = keepMsOf(this.#kind, request)
    }
    for (const each of writes) this.add(each)
    return { request, isThrown: false, value, json, receipt }
  }

  /** Returns a write's transactions. Throws `too-large`. */
  #split(write: Write, { method, mailKey }: Request): [Write, ...Write[]] {
    const room = this.#room
    const isSingle = write.splitSpans(room)
    if (isSingle && fitsBeside(write, nothing, room)) return [write]
    const isAllowed = this.#parts.allowsRedoLogs()
    const keysMax = isAllowed ? actorLimits.keysMax : room.operations
    const needsLog = isAllowed && !isSingle && write.operations <= keysMax
    const writes = needsLog ? withRedoLog(write, this.#parts, mailKey) : undefined
    if (writes === undefined || !fitsBeside(writes[0], nothing, room))
      throw refusal(
        'too-large',
        `the method '${shownMethod(method)}' writes ${write.operations} keys and ${(writes?.[0] ?? write).bytes} bytes, counting fields, items, tells and its result; ` +
          `one call can write ${keysMax} keys and ${room.bytes} bytes, with a result of up to ${room.receiptBytes} bytes` +
          (isAllowed ? '' : '; to write more keys, upgrade all hosts to Althing 0.4'),
      )
    write.cell.extend().redoCount++
    return writes
  }

  /** Gives the answer once all changes of the actor so far are stored. */
  answer(cell: Cell, answer: Answer): void {
    if (cell.lastWrite === undefined) return give(answer)
    this.waitingCount++
    const cause = answer.request.operation
    // The write may show in another trace. Without a span of its own, this wait would count as work of the host.
    const operation = cause && beginOperation({ ...storeWait, subject: cause.subject, cause })
    cell.lastWrite.answers.push(operation === undefined ? answer : { ...answer, operation })
  }

  /** Sends all waiting calls to the next owner. */
  close(): void {
    for (const batcher of this.#batchers.values()) batcher.clear()
    for (const head of this.#heads.takeAll())
      for (let write: Write | undefined = head; write !== undefined; write = write.next) {
        write.end()
        for (const { request, operation } of write.answers) {
          operation?.end('failed')
          request.again(true)
        }
      }
  }

  /** Queues changes that need no receipt. */
  add(write: Write): void {
    const { cell } = write
    write.fence = cell.extras?.fence
    const last = cell.lastWrite
    if (last?.mayAbsorb(write) === true && fitsBeside(last, write, this.#room)) {
      this.unstoredBytes -= last.bytes
      last.absorb(write)
      this.unstoredBytes += last.bytes
      return
    }
    this.unstoredBytes += write.bytes
    cell.lastWrite = write
    write.previous = last
    if (last !== undefined) last.next = write
    else {
      cell.partition.unstoredCount++
      this.#enqueue(write)
    }
  }

  /** Deletes a key with the next commit, if one is being gathered. False if the caller must delete it. */
  async deleteWithNext(partition: Partition, key: string): Promise<boolean> {
    const batcher = this.#batchers.get(partition.seat?.home ?? this.#main)
    if (!partition.isOpen || batcher?.isLoaded !== true) return false
    // It belongs to no actor, so that no answer waits for it.
    const write = new Write(new Cell('', partition, this.#kind.defaults, 0))
    write.cell.phase = 'gone'
    write.put(key, undefined)
    this.add(write)
    await write.ended
    return write.isStored
  }

  #enqueue(write: Write): void {
    const { signal } = this.#options
    write.slot = this.#heads.add(write)
    if (write.redoCommit !== write || hasVersions(this.#parts)) return this.#route(write)
    enableVersions(this.#parts, signal).then(
      () => signal.aborted || this.#route(write),
      (error: unknown) => signal.aborted || this.#onRefused(write, asAlthingError(error)),
    )
  }

  #route(write: Write): void {
    const { seat } = write.cell.partition
    if (seat?.isCurrent === false) void this.#reroute(write, seat)
    else this.#batcherOf(seat?.home ?? this.#main).add(write)
  }

  /** For a write that has not been stored. It follows its partition, unless another host has taken over. */
  async #reroute(write: Write, seat: Seat): Promise<void> {
    const { fence } = write
    await seat.find()
    const check = await seat
      .txn({ compare: fence?.compare }, fence === undefined ? seat.isOwned : seat.isServed)
      .catch(() => undefined)
    if (this.#options.signal.aborted) return
    if (check?.succeeded === true) return this.#route(write)
    this.#onRefused(write, undefined)
    this.#options.progressed()
  }

  #batcherOf(home: HomeLink): Batcher<Write> {
    const known = this.#batchers.get(home)
    if (known !== undefined) return known
    const options = this.#options
    const committer = new Committer(this.#parts, options, home)
    const batcher = new Batcher<Write>({
      world: this.#parts.world,
      fullCount: Math.ceil(this.#room.operations / 2),
      lingerMs: options.lingerMs,
      fit: (writes) => this.#fit(writes),
      run: (writes, lane) => {
        const storing = this.#store(committer, writes, lane).then(options.progressed)
        return writes.some(({ cell }) => cell.partition.seat === undefined)
          ? options.reads.homes.unfenced(storing)
          : storing
      },
    })
    this.#batchers.set(home, batcher)
    return batcher
  }

  #fit(writes: readonly Write[]): number {
    const sum: Size = { operations: 0, bytes: 0, receiptBytes: 0 }
    const seats = new Set<Seat>()
    let count = 0
    for (const write of writes) {
      // The receipts of each straggler and of each seat have a key of their own.
      const { seat } = write.cell.partition
      if (write.fence !== undefined || (seat !== undefined && seats.size < seats.add(seat).size))
        sum.operations++
      if (count > 0 && !fitsBeside(sum, write, this.#room)) break
      count++
      sum.operations += write.operations
      sum.bytes += write.bytes
      sum.receiptBytes += write.receiptBytes
    }
    return count
  }

  async #store(committer: Committer, writes: readonly Write[], lane: number): Promise<void> {
    for (const write of writes) write.isSealed = true
    const requests = () => writes.flatMap(({ answers }) => answers)
    const end = await inTraceOf(requests, () => committer.commit(writes, lane, ++this.#batchCount))
    if (this.#options.signal.aborted) return
    if (end === 'stored') for (const write of writes) this.#onStored(write)
    else if (end === 'displaced') for (const write of writes) this.#onDisplaced(write)
    else if (typeof end === 'string') this.#options.lost(end)
    else if (writes.length === 1 || (end.code === 'no-space' && !writes.some(deletes)))
      for (const write of writes) this.#onRefused(write, end)
    else {
      // Halving finds the writes that the store objects to, and lets the others through.
      const half = Math.ceil(writes.length / 2)
      await this.#store(committer, writes.slice(0, half), lane)
      await this.#store(committer, writes.slice(half), lane)
    }
  }

  #onDisplaced(write: Write): void {
    void write.cell.partition.seat?.find()
    this.#route(write)
  }

  #onStored(write: Write): void {
    write.isStored = true
    this.#options.stored(write)
    this.#takeOff(write)
    if (write.next !== undefined) this.#enqueue(write.next)
    else this.#settle(write.cell)
    for (const answer of write.answers) give(answer)
  }

  /** The calls that made this write fail, if there is an error. Those that only saw it, or came after it, run again on the stored state. */
  #onRefused(first: Write, error: AlthingError | undefined): void {
    const { cell } = first
    this.#settle(cell)
    this.#options.refused(cell, error)
    for (let write: Write | undefined = first; write !== undefined; write = write.next) {
      const commit = write.redoCommit ?? write
      this.#takeOff(write)
      for (const { request, receipt, operation } of write.answers) {
        operation?.end('failed', error)
        if (receipt !== undefined && !commit.isStored) cell.partition.receipts.delete(receipt)
        if (error !== undefined && commit === first && (receipt ?? request.mailKey) !== undefined)
          request.refuse(error)
        else request.again(commit.isStored)
      }
    }
  }

  #takeOff(write: Write): void {
    write.end()
    this.#heads.take(write.slot)
    this.unstoredBytes -= write.bytes
    this.waitingCount -= write.answers.length
  }

  #settle(cell: Cell): void {
    cell.lastWrite = undefined
    cell.partition.unstoredCount--
  }
}

/** A full store may take such a write alone. */
function deletes({ values, spans }: Write): boolean {
  return spans !== undefined || [...values.values()].includes(undefined)
}
