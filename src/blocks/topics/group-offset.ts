import { InOrder } from '../../core/base/in-order.ts'
import { type AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Log, NativeTransactions, NativeWriter, Partition } from '../../core/contracts/log.ts'
import type { CallOptions, Compare, KeyValue, Operation, Store } from '../../core/contracts/store.ts'
import { fenceCompare } from '../../core/block/fencing.ts'
import { deleteKey, putJson, readKeys, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import type { Anchor } from './anchor.ts'
import type { Begun, GroupKeys, OffsetRecord } from './topic-keys.ts'
import type { Changes } from './transaction-draft.ts'
import type { Transactions } from './transactions.ts'

export interface GroupOffsetParts {
  readonly store: Store
  readonly log: Log
  readonly transactions: Transactions
  readonly keys: GroupKeys
  readonly of: Partition
  /** The fencing token of this ownership: the create revision of the partition's owner key. */
  readonly token: number
}

type Native = { readonly writer: NativeWriter; offset: number }

/** The offsets of the first and last message of a transaction. */
export interface Span {
  readonly first: number
  readonly last: number
  readonly anchor?: Anchor | undefined
}

// Writes a group's offset in one partition, for its owner. Writes run one at a time, and each compares the owner's
// token and the previous write's revision, so one that timed out cannot arrive later and move the offset back.
// Methods reject with `stale-token` once the partition has another owner.
export class GroupOffset {
  readonly #parts: GroupOffsetParts
  readonly #key: string
  readonly #ownerKey: string
  #stored: OffsetRecord = { offset: 0 }
  #revision = 0
  /** The offset and time of the last message that the application has finished. */
  finished: Anchor | undefined
  /** Set once the log's own transactions, such as Kafka's, commit the offset too. */
  #native: Native | undefined
  readonly #writes = new InOrder()

  constructor(parts: GroupOffsetParts, stored: KeyValue | undefined) {
    this.#parts = parts
    this.#key = parts.keys.of('offsets', parts.of.partition)
    this.#ownerKey = parts.keys.of('owners', parts.of.partition)
    this.#rememberStored(stored)
  }

  get committed(): number {
    return Math.max(this.#stored.offset, this.#native?.offset ?? 0)
  }

  get anchor(): Anchor | undefined {
    return this.#stored.anchor
  }

  get begun(): Begun | undefined {
    return this.#stored.begun
  }

  /** Call before reading. If the log's own transactions commit this offset, it fences the last owner and reads it. */
  async takeOver(call: CallOptions): Promise<void> {
    const { log, keys, of } = this.#parts
    if (this.#stored.isNative !== true || log.native === undefined) return
    const writer = await log.native.writer(keys.group, of, call)
    this.#native = { writer, offset: writer.committed ?? 0 }
  }

  /** Moves the offset forward only. `offset` is evaluated when the write runs, so queued calls cost one write. */
  advance(offset: () => number, call: CallOptions): Promise<void> {
    return this.#writes.run(async () => {
      const wanted = offset()
      const anchor = this.finished !== undefined && this.finished[0] < wanted ? this.finished : this.anchor
      // `begun` counts the crashes at one message. It is dropped once the offset has passed that message.
      const begun = this.begun !== undefined && this.begun.offset >= wanted ? this.begun : undefined
      while (wanted > this.#stored.offset)
        await this.#tryWrite({ ...this.#stored, offset: wanted, anchor, begun }, call)
    })
  }

  /** Writes as the owner. With `past`, the offset moves past that message in the same commit. */
  writeWith(then: readonly Operation[], past: Anchor | undefined, call: CallOptions): Promise<void> {
    const moved = past && { offset: past[0] + 1, anchor: past }
    return this.#writes.run(() => this.#write(() => ({ ...this.#stored, ...moved }), call, then))
  }

  noteBegun(begun: Begun | undefined, call: CallOptions): Promise<void> {
    return this.#writes.run(async () => {
      if (begun === undefined && this.begun === undefined) return
      await this.#write(() => ({ ...this.#stored, begun }), call)
    })
  }

  moveTo(offset: number, call: CallOptions): Promise<void> {
    return this.#writes.run(() => this.#write(() => ({ offset }), call))
  }

  /** Commits the changes atomically with the offset. Returns false, changing nothing, if a comparison fails. */
  commitWith({ appends, compare, then }: Changes, span: Span, call: CallOptions): Promise<boolean> {
    return this.#writes.run(async () => {
      this.assertUncommitted(span)
      const record = { ...this.#stored, offset: span.last + 1, anchor: span.anchor }
      const revision = await this.#parts.transactions.commit(
        { appends, compare: [...this.#guard(), ...compare], then: [putJson(this.#key, record), ...then] },
        call,
      )
      if (revision === undefined) await this.#refresh(call)
      else this.#remember(record, revision)
      return revision !== undefined
    })
  }

  commitNatively(
    transactions: NativeTransactions,
    appends: Changes['appends'],
    span: Span,
    call: CallOptions,
  ): Promise<void> {
    return this.#writes.run(async () => {
      this.assertUncommitted(span)
      const native = this.#native ?? (await this.#switchToNative(transactions, call))
      await native.writer.commit(appends, span.last + 1, call)
      native.offset = span.last + 1
    })
  }

  assertUncommitted({ first }: Span): void {
    if (this.committed <= first) return
    const { of } = this.#parts
    const message = `the message at offset ${first} of partition ${of.partition} has been committed already`
    throw refusal('conflict', message, { ...of, offset: first })
  }

  /** Frees the partition. */
  release(call: CallOptions): Promise<void> {
    const request = { compare: [this.#isOwner], then: [deleteKey(this.#ownerKey)] }
    return this.#writes.run(async () => void (await this.#parts.store.txn(request, call)))
  }

  async close(): Promise<void> {
    await this.#writes.run(async () => await this.#native?.writer.close()).catch(() => {})
  }

  /** Switches to native transactions. `isNative` is stored first, so that every later owner asks the log too. */
  async #switchToNative(transactions: NativeTransactions, call: CallOptions): Promise<Native> {
    const writer = await transactions.writer(this.#parts.keys.group, this.#parts.of, call)
    const native = { writer, offset: 0 }
    this.#native = native
    const { offset } = this.#stored
    if ((writer.committed ?? 0) > offset) {
      // The group's offset was reset since. Confirm ownership before moving the log's offset back too.
      await this.#refresh(call)
      await writer.commit([], offset, call)
    }
    const record = { offset, anchor: this.anchor, isNative: true }
    await this.#write(() => record, call)
    return native
  }

  /** Writes until the comparisons hold. Each failure reads the stored record again, which `recordOf` may build on. */
  async #write(recordOf: () => OffsetRecord, call: CallOptions, also?: readonly Operation[]): Promise<void> {
    let isWritten = false
    while (!isWritten) isWritten = await this.#tryWrite(recordOf(), call, also)
  }

  async #tryWrite(
    record: OffsetRecord,
    call: CallOptions,
    also: readonly Operation[] = [],
  ): Promise<boolean> {
    const request = { compare: this.#guard(), then: [putJson(this.#key, record), ...also] }
    const { succeeded, revision } = await this.#parts.store.txn(request, call)
    if (succeeded) this.#remember(record, revision)
    else await this.#refresh(call)
    return succeeded
  }

  async #refresh(call: CallOptions): Promise<void> {
    const { store, keys, of, token } = this.#parts
    const [owner, stored] = await readKeys(store, [this.#ownerKey, this.#key], call)
    if (owner?.createRevision !== token) throw notOwned(keys, of.partition)
    if ((stored?.modRevision ?? 0) >= this.#revision) return this.#rememberStored(stored)
    // A failover lost commits, along with what their handlers stored. The next owner repeats those messages.
    await store.txn({ compare: [this.#isOwner], then: [deleteKey(this.#ownerKey)] }, call)
    throw notOwned(keys, of.partition)
  }

  #rememberStored(stored: KeyValue | undefined): void {
    if (stored === undefined) this.#remember({ offset: 0 }, 0)
    else this.#remember(recordIn<OffsetRecord>(stored), stored.modRevision)
  }

  #remember(record: OffsetRecord, revision: number): void {
    const { log, keys, of } = this.#parts
    this.#stored = record
    this.#revision = revision
    log.shared?.showOffset(keys.group, of, record.offset)
  }

  get #isOwner(): Compare {
    return fenceCompare({ key: this.#ownerKey, token: this.#parts.token })
  }

  #guard(): Compare[] {
    return [this.#isOwner, writtenAt(this.#key, this.#revision)]
  }
}

export function notOwned({ topic, group }: GroupKeys, partition: number): AlthingError {
  const message = `partition ${partition} of '${topic}' is no longer assigned to this consumer; its uncommitted messages will be redelivered`
  return refusal('stale-token', message, { topic, group, partition })
}
