import { Backoff } from '../../base/backoff.ts'
import { bytesFromText, equalBytes } from '../../base/bytes.ts'
import { type AlthingError, asAlthingError } from '../../contracts/errors.ts'
import {
  type Compare,
  type LeaseId,
  limitsOf,
  type Operation,
  type TxnRequest,
} from '../../contracts/store.ts'
import { pause } from '../../contracts/waiting.ts'
import { actorLimits, type ActorParts } from '../actor-parts.ts'
import { Batcher, laneCount } from './batcher.ts'
import type { Cell } from './cell.ts'
import { receiptStepMs } from './receipts.ts'
import { type Answer, fitsBeside, give, roomOf, type Size, type Write } from './write.ts'

export interface WriterOptions {
  readonly host: string
  readonly lease: LeaseId
  readonly signal: AbortSignal
  /** The state of this actor in memory is ahead of the store for good. */
  refused(cell: Cell): void
  /** This host cannot know any more what the store holds. */
  lost(why: string): void
}

const lingerMs = 8
const pauses = { minMs: 20, maxMs: 500 }

/**
 * Stores the changes of many actors in one transaction, and then gives the answers that waited for them.
 *
 * Each transaction compares the owners of its partitions, which fences a former host. It also moves the gate of its lane from the last number to its own. So it
 * can be sent again after an unknown outcome: only one copy applies, and the gate tells whether one has.
 */
export class Writer {
  readonly room: Size
  /** Answers that wait for a write. */
  waitingCount = 0
  unstoredBytes = 0
  readonly #parts: ActorParts
  readonly #options: WriterOptions
  readonly #batcher: Batcher<Write>
  /** The oldest write of each actor that has any. */
  readonly #heads = new Set<Write>()
  readonly #gates = Array.from({ length: laneCount }, () => 0)
  #count = 0
  #receiptLease: { readonly id: LeaseId; readonly askedMs: number } | undefined
  #granting: Promise<LeaseId> | undefined

  constructor(parts: ActorParts, options: WriterOptions) {
    this.#parts = parts
    this.#options = options
    this.room = roomOf(limitsOf(parts.store.capabilities))
    this.#batcher = new Batcher({
      world: parts.world,
      fullCount: Math.ceil(this.room.operations / 2),
      lingerMs,
      fit: (writes) => this.#fit(writes),
      run: (writes, lane) => this.#store(writes, lane),
    })
  }

  add(write: Write): void {
    const { cell } = write
    const last = cell.lastWrite
    if (last?.mayAbsorb(write) === true && fitsBeside(last, write, this.room)) {
      this.unstoredBytes -= last.bytes
      last.absorb(write)
      this.unstoredBytes += last.bytes
      return
    }
    this.unstoredBytes += write.bytes
    cell.lastWrite = write
    if (last !== undefined) last.next = write
    else {
      cell.partition.unstoredCount++
      this.#enqueue(write)
    }
  }

  /** Gives the answer once all changes of the actor so far are stored. */
  answer(cell: Cell, answer: Answer): void {
    if (cell.lastWrite === undefined) return give(answer)
    this.waitingCount++
    cell.lastWrite.answers.push(answer)
  }

  /** Sends all waiting calls to the next owner. */
  close(): void {
    this.#batcher.clear()
    for (const head of this.#heads)
      for (let write: Write | undefined = head; write !== undefined; write = write.next)
        for (const { request } of write.answers) request.again(true)
    this.#heads.clear()
  }

  #enqueue(write: Write): void {
    this.#heads.add(write)
    this.#batcher.add(write)
  }

  #fit(writes: readonly Write[]): number {
    const sum: Size = { operations: 0, bytes: 0, receiptBytes: 0 }
    let count = 0
    for (const write of writes) {
      if (count > 0 && (write.isAlone || !fitsBeside(sum, write, this.room))) break
      count++
      if (write.isAlone) break
      sum.operations += write.operations
      sum.bytes += write.bytes
      sum.receiptBytes += write.receiptBytes
    }
    return count
  }

  async #store(writes: readonly Write[], lane: number): Promise<void> {
    for (const write of writes) write.isSealed = true
    const end = await this.#commit(writes, lane)
    if (this.#options.signal.aborted) return
    if (end === 'stored') for (const write of writes) this.#onStored(write)
    else if (typeof end === 'string') this.#options.lost(end)
    else if (writes.length === 1 || end.code === 'no-space')
      for (const write of writes) this.#onRefused(write, end)
    else {
      for (const write of writes) {
        write.isAlone = true
        this.#batcher.add(write)
      }
    }
  }

  /** Resolves to `stored`, to the store's refusal, or to the reason for giving up the lease. */
  async #commit(writes: readonly Write[], lane: number): Promise<string | AlthingError> {
    const { store, world } = this.#parts
    const number = ++this.#count
    let backoff: Backoff | undefined
    let mayBeStored = false
    while (!this.#options.signal.aborted) {
      let isSent = false
      try {
        const lease = this.#freshReceiptLease() ?? (await this.#grantReceiptLease())
        isSent = true
        const { succeeded, replies } = await store.txn(this.#transaction(writes, lane, number, lease))
        const gate = replies[0]?.op === 'range' ? replies[0].kvs[0] : undefined
        if (!succeeded && !(gate !== undefined && equalBytes(gate.value, gateValue(number))))
          return 'the store names another owner'
        this.#gates[lane] = number
        return 'stored'
      } catch (thrown) {
        const error = asAlthingError(thrown)
        if (error.code === 'closed') return error.message
        if (error.code === 'lease-not-found') this.#receiptLease = undefined
        else if (isRefusal(error))
          return mayBeStored ? `a write may still be stored: ${error.message}` : error
        mayBeStored ||= isSent && error.outcome !== 'none'
      }
      backoff ??= new Backoff(world.random, pauses)
      await pause(world, backoff.nextMs(), this.#options.signal)
    }
    return 'ended'
  }

  #transaction(writes: readonly Write[], lane: number, number: number, receiptLease: LeaseId): TxnRequest {
    const { keys } = this.#parts.kind
    const { host, lease } = this.#options
    const key = `${keys.gates}${host}/${lane}`
    const last = this.#gates[lane] as number
    const compare: Compare[] = [
      last === 0
        ? { target: 'version', key, op: '=', value: 0 }
        : { target: 'value', key, op: '=', value: gateValue(last) },
    ]
    for (const { index, token } of new Set(writes.map(({ cell }) => cell.partition)))
      compare.push({ target: 'createRevision', key: keys.owner(index), op: '=', value: token })
    const then: Operation[] = [{ op: 'put', key, value: gateValue(number), lease }]
    let receipts = ''
    for (const write of writes) {
      receipts += write.receipts
      for (const [key, value] of write.values)
        then.push(value === undefined ? { op: 'delete', key } : { op: 'put', key, value })
    }
    if (receipts !== '') {
      const value = bytesFromText(receipts)
      then.push({ op: 'put', key: `${keys.receipts}${host}/${number}`, value, lease: receiptLease })
    }
    return { compare, then, else: [{ op: 'range', key }] }
  }

  /** Receipts hang on leases that nobody renews, so the store removes them even when all hosts are gone. */
  #freshReceiptLease(): LeaseId | undefined {
    if (this.#receiptLease === undefined) return undefined
    const ageMs = this.#parts.world.clock.monotonicMs() - this.#receiptLease.askedMs
    if (ageMs > receiptStepMs) return undefined
    // A busy host has the next one ready. If that fails, the write that needs it asks again.
    if (ageMs > receiptStepMs * 0.8) this.#grantReceiptLease().catch(() => {})
    return this.#receiptLease.id
  }

  #grantReceiptLease(): Promise<LeaseId> {
    const { store, world } = this.#parts
    const askedMs = world.clock.monotonicMs()
    this.#granting ??= store
      .grantLease({ ttlMs: actorLimits.receiptMs + receiptStepMs })
      .then(({ lease }) => {
        this.#receiptLease = { id: lease, askedMs }
        return lease
      })
      .finally(() => {
        this.#granting = undefined
      })
    return this.#granting
  }

  #onStored(write: Write): void {
    this.#takeOff(write)
    if (write.next !== undefined) this.#enqueue(write.next)
    else this.#settle(write.cell)
    for (const answer of write.answers) give(answer)
  }

  /** The calls that made this write fail. Those that only saw it, or came after it, run again on the stored state. */
  #onRefused(first: Write, error: AlthingError): void {
    const { cell } = first
    this.#settle(cell)
    this.#options.refused(cell)
    for (let write: Write | undefined = first; write !== undefined; write = write.next) {
      this.#takeOff(write)
      for (const { request, receipt } of write.answers) {
        if (receipt !== undefined) cell.partition.receipts.delete(receipt)
        if (write === first && (receipt ?? request.mailKey) !== undefined) request.refuse(error)
        else request.again(false)
      }
    }
  }

  #takeOff(write: Write): void {
    this.#heads.delete(write)
    this.unstoredBytes -= write.bytes
    this.waitingCount -= write.answers.length
  }

  #settle(cell: Cell): void {
    cell.lastWrite = undefined
    cell.partition.unstoredCount--
  }
}

function isRefusal({ code, retryable, outcome }: AlthingError): boolean {
  return !retryable && outcome !== 'unknown' && code !== 'session-expired'
}

function gateValue(number: number): Uint8Array {
  return bytesFromText(String(number))
}
