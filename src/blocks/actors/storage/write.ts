// The unit that `Writer` stores for an actor: changed keys, receipts of calls, and the answers that wait for them.
import type { KeySpan } from '../../../core/base/bytes.ts'
import type { StoreLimits } from '../../../core/contracts/store.ts'
import type { Operation } from '../../../core/contracts/tracing.ts'
import type { Activation } from '../activation/activation.ts'
import type { Request } from '../actor-parts.ts'
import type { LateFence } from '../placement/stragglers.ts'
import { receiptLine } from '../receipts/receipts.ts'

/** How a method ended. */
export interface Answer {
  readonly request: Request
  readonly isThrown: boolean
  readonly value: unknown
  readonly json: string | undefined
  /** The name of the call's receipt, if it has left one. */
  readonly receipt: string | undefined
  /** The span of the wait for the store, if the call is traced. */
  readonly operation?: Operation | undefined
}

export function answerOf(request: Request, isThrown: boolean, value: unknown, json?: string): Answer {
  return { request, isThrown, value, json, receipt: undefined }
}

export function give({ request, isThrown, value, json, operation }: Answer): void {
  operation?.end('succeeded')
  if (isThrown) request.fail(value)
  else request.succeed(value, json)
}

/** The sizes of a transaction, or of a share of one. */
export interface Size {
  operations: number
  bytes: number
  receiptBytes: number
}

/** The room that a transaction has for actors, beside its gate, its receipts and its comparisons. */
export function roomOf({ txnOperationsMax, txnBytesMax, valueBytesMax }: StoreLimits): Size {
  return {
    operations: txnOperationsMax - 2,
    bytes: Math.floor(txnBytesMax * 0.9),
    receiptBytes: valueBytesMax,
  }
}

export function fitsBeside(a: Size, b: Size, room: Size): boolean {
  return (
    a.operations + b.operations <= room.operations &&
    a.bytes + b.bytes <= room.bytes &&
    a.receiptBytes + b.receiptBytes <= room.receiptBytes
  )
}

/** Allows for the comparison of the owner, and the framing of an operation. */
const overheadBytes = 128

/** Changes of one actor that are stored together: those of one call, or of several in a row. */
export class Write implements Size {
  readonly actor: Activation
  /** The new value of each key. `undefined` deletes the key. */
  readonly values = new Map<string, Uint8Array | undefined>()
  readonly answers: Answer[] = []
  receipts = ''
  readonly receiptNames: string[] = []
  bytes = 0
  receiptBytes = 0
  /** Its index in the writer's table of each actor's oldest write, or 0. */
  slot = 0
  /** True once the write has been sent, and takes no more changes. */
  isSealed = false
  /** True if it sets a `watched` field, whose every value must reach the store. */
  isWatched = false
  /** The same actor's next write, which starts when this one is stored. */
  next: Write | undefined
  /** The same actor's write before this one, until that has ended. */
  previous: Write | undefined
  /** Ranges to delete. They do not overlap each other, and `values` win over them. */
  spans: KeySpan[] | undefined
  /** Set if the actor stayed behind after its partition moved. It replaces the comparison of the owner. */
  fence: LateFence | undefined
  /** How long its kept results must last, or 0 if it has none. */
  keepMs = 0
  isStored = false
  /** True if it holds one part of a large result or item of the next commit. */
  isPart = false
  /** The parts of its large items, which are stored first. */
  parts: Write[] | undefined
  /** For the commit and the steps of a redo log: the commit. */
  redoCommit: Write | undefined
  /** The revision of the transaction that stored it, unless the reply was lost. */
  revision: number | undefined
  #ended: PromiseWithResolvers<void> | undefined

  constructor(actor: Activation) {
    this.actor = actor
  }

  /** At least one, for the comparison of its owner. */
  get operations(): number {
    return Math.max(1, this.values.size + (this.spans?.length ?? 0))
  }

  /** The writes of one group share a receipt record. */
  get receiptGroup(): object {
    return this.fence ?? this.actor.partition.store.group
  }

  /** Resolves once it is stored, refused or given up. */
  get ended(): Promise<void> {
    return (this.#ended ??= Promise.withResolvers()).promise
  }

  end(): void {
    if (this.next !== undefined) this.next.previous = undefined
    this.#ended?.resolve()
  }

  touches({ key, end }: KeySpan): boolean {
    for (const each of this.values.keys()) if (key <= each && each < end) return true
    return this.spans?.some((span) => span.key < end && key < span.end) === true
  }

  /** Deletes a range, with this write's earlier changes in it. */
  clear(span: KeySpan): void {
    for (const [key, value] of this.values) {
      if (key < span.key || key >= span.end) continue
      this.values.delete(key)
      this.bytes -= key.length + overheadBytes + (value?.length ?? 0)
    }
    this.#setSpans([...without(this.spans ?? [], span), span])
  }

  clears(key: string): boolean {
    return this.spans?.some((span) => span.key <= key && key < span.end) === true
  }

  /** Cuts the keys of `values` out of the ranges, as a transaction may write a key only once. False if too large. */
  splitSpans(room: Size): boolean {
    if (this.operations > room.operations) return false
    let { spans } = this
    if (spans === undefined) return true
    for (const key of this.values.keys()) spans = without(spans, { key, end: `${key}\0` })
    if (this.values.size + spans.length > room.operations) return false
    this.#setSpans(spans)
    return true
  }

  put(key: string, value: Uint8Array | undefined): void {
    if (this.values.has(key)) this.bytes -= this.values.get(key)?.length ?? 0
    else this.bytes += key.length + overheadBytes
    this.bytes += value?.length ?? 0
    this.values.set(key, value)
  }

  addReceipt(name: string, json: string): void {
    const line = receiptLine(this.actor.partition.index, name, json)
    const bytes = Buffer.byteLength(line)
    this.receiptNames.push(name)
    this.receipts += line
    this.receiptBytes += bytes
    this.bytes += bytes
  }

  copyReceipts(from: Write): void {
    for (const name of from.receiptNames) this.receiptNames.push(name)
    this.receipts += from.receipts
    this.receiptBytes += from.receiptBytes
    this.bytes += from.receiptBytes
  }

  mayAbsorb(later: Write): boolean {
    if ((this.spans ?? later.spans ?? later.fence ?? later.redoCommit) !== undefined) return false
    return !this.isSealed && !this.isPart && !later.isPart && !(this.isWatched && later.isWatched)
  }

  absorb(later: Write): void {
    this.isWatched ||= later.isWatched
    for (const [key, value] of later.values) this.put(key, value)
    this.copyReceipts(later)
    this.keepMs = Math.max(this.keepMs, later.keepMs)
  }

  #setSpans(spans: KeySpan[]): void {
    this.bytes += bytesOf(spans) - bytesOf(this.spans ?? [])
    this.spans = spans
  }
}

function bytesOf(spans: readonly KeySpan[]): number {
  return spans.reduce((sum, { key, end }) => sum + key.length + end.length + overheadBytes, 0)
}

export function without(spans: readonly KeySpan[], hole: KeySpan): KeySpan[] {
  return spans.flatMap((span) => {
    if (span.end <= hole.key || hole.end <= span.key) return [span]
    return [
      { key: span.key, end: hole.key },
      { key: hole.end, end: span.end },
    ].filter(({ key, end }) => key < end)
  })
}
