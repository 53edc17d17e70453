// The stored records of one LangGraph thread (docs/design/agents.md#a-thread-stores-each-message-once). Its "head"
// is one key that every commit replaces by compare-and-swap. That numbers new items, fences old workers and detects a
// deletion. Values refer to shared items, such as messages, in the "heaps" of `item-heaps.ts`.
//
// Keys: `h/THREAD` is the head, and `d/TIME/THREAD` its entry for the sweep. Under `t/THREAD/` are checkpoints
// (`c/`), their writes (`w/`), segments of items (`v/HEAP/START`), and the pieces of large records (`p/`).
import { detached } from '../../core/base/async-context.ts'
import { prefixRange } from '../../core/base/bytes.ts'
import { deleteKey, putJson, recordIn, writtenAt } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import type { SharedWrites } from '../../core/block/shared-writes.ts'
import type { StoreParts } from '../../core/block/store-parts.ts'
import { refusal } from '../../core/contracts/errors.ts'
import type { KeyValue, Operation, RangeRequest } from '../../core/contracts/store.ts'
import { ItemHeaps, type Stored } from './item-heaps.ts'
import type { Tree, ValueCodec } from './value-codec.ts'

export interface ThreadParts extends StoreParts {
  readonly writes: SharedWrites
  readonly codec: ValueCodec
  readonly root: string
  readonly keepMs: number | undefined
}

/** The attempt of a durable run that may write. */
export type Owner = readonly [run: string, token: number, attempt: number]

interface Head {
  readonly commits: number
  readonly lengths: readonly (readonly [heap: string, length: number])[]
  readonly owner?: Owner | undefined
  readonly untilMs?: number | undefined
  /** When the sweep next checks whether the thread has expired, which it does at `untilMs`. */
  readonly dueMs?: number | undefined
}

/** A record to write. A key that ends with a slash gets a number, so it replaces no earlier record. */
export interface Change<Value = Tree> {
  readonly key: string
  readonly about: unknown
  /** Each value, with the heap that takes its new items. */
  readonly values: readonly (readonly [value: Value, heap?: string | undefined])[]
  /** A record whose items the values are likely to repeat. */
  readonly after?: string | undefined
}

export interface ThreadRecord<About> {
  readonly about: About
  readonly values: readonly Stored[]
}

/** Decides whether a commit may proceed. It returns the thread's new owner, or throws. */
export type Admit = (owner: Owner | undefined) => Owner | undefined | Promise<Owner>
type PendingCommit = {
  readonly changes: readonly Change[]
  readonly admit?: Admit | undefined
  readonly done: PromiseWithResolvers<void>
}

const pieceBytes = 256 * 1024
const maxOperations = 100
const maxConflicts = 100
const maxChangesPerCommit = 2 ** 16
const sortableDigits = 9
export const sortable = (count: number): string => count.toString(36).padStart(sortableDigits, '0')

const segmentKey = (heap: string, start: number): string => `v/${encodeURIComponent(heap)}/${sortable(start)}`

export async function changeOf(codec: ValueCodec, change: Change<unknown>): Promise<Change> {
  const values = change.values.map(async ([value, heap]) => [await codec.split(value), heap] as const)
  return { ...change, values: await Promise.all(values) }
}

export class Thread {
  heaps = new ItemHeaps()
  readonly prefix: string
  readonly #parts: ThreadParts
  readonly #segment: string
  readonly #headKey: string
  #head: Head | undefined
  /** The revisions at which the head was created, written and read. */
  #seen = { created: 0, written: 0, read: 0 }
  readonly #pending: PendingCommit[] = []
  readonly #pendingByKey = new Map<string, PromiseWithResolvers<void>>()
  #isSaving = false

  constructor(parts: ThreadParts, segment: string) {
    this.#parts = parts
    this.#segment = segment
    this.#headKey = `${parts.root}h/${segment}`
    this.prefix = `${parts.root}t/${segment}/`
  }

  /** Whether the thread did not exist when it was last read. */
  get isAbsent(): boolean {
    return this.#head === undefined
  }

  get #hasExpired(): boolean {
    return (this.#head?.untilMs ?? Infinity) <= this.#parts.world.clock.wallMs()
  }

  /** Reads ranges together with the head. An expired thread has no keys. */
  async find(...ranges: RangeRequest[]): Promise<(readonly KeyValue[])[]> {
    const { store } = this.#parts
    const then = [{ key: this.#headKey }, ...ranges].map(
      (range) => ({ op: 'range', skipCount: true, ...range }) as const,
    )
    const { revision, replies } = await store.txn({ then })
    const [head, ...found] = replies.filter((reply) => reply.op === 'range')
    this.#adopt(head?.kvs[0], revision)
    const complete = found.map(async ({ kvs, more }, at) => {
      const range = ranges[at] as RangeRequest & { readonly end: string }
      const isCut = more && (range.limit === undefined || kvs.length === 0)
      if (!isCut) return kvs
      return (await (range.limit ? store.range(range) : readWholeRange(store, range))).kvs
    })
    return this.#hasExpired ? ranges.map(() => []) : await Promise.all(complete)
  }

  /** Decodes a record. A large one is stored in pieces, and its key holds only their name. */
  async open<Record>(kv: KeyValue): Promise<Record> {
    const record = recordIn<Record | string>(kv)
    if (typeof record !== 'string') return record
    const [pieces = []] = await this.find(prefixRange(`${this.prefix}p/${record}/`))
    if (pieces.length === 0) throw deletedMeanwhile()
    return recordIn({ value: Buffer.concat(pieces.map(({ value }) => value)) })
  }

  async read<About>(key: string): Promise<{ about: About; values: unknown[] } | undefined> {
    const [[kv] = []] = await this.find({ key: this.prefix + key })
    const record = kv && (await this.open<ThreadRecord<About>>(kv))
    return record && { about: record.about, values: (await this.valuesOf([record])).flat() }
  }

  /** The values of each record. */
  async valuesOf(records: readonly ThreadRecord<unknown>[]): Promise<unknown[][]> {
    const heaps = await this.#loadItems(records.flatMap(({ values }) => values))
    const join = (tree: Stored): unknown => this.#parts.codec.join(heaps.unpack(tree))
    return await Promise.all(records.map(({ values }) => Promise.all(values.map(join))))
  }

  /** Stores changes. Those of one turn of the event loop share a transaction, unless they are large. */
  commit(changes: readonly Change[], admit?: Admit): Promise<void> {
    const done = Promise.withResolvers<void>()
    this.#pending.push({ changes, admit, done })
    if (admit === undefined) this.#resolveCheckpointEarly(changes[0]?.key ?? '', done)
    if (!this.#isSaving) void detached(() => this.#saveAll())
    return done.promise
  }

  async erase(): Promise<void> {
    do await this.find()
    while (!(await this.#replaceHead(undefined)))
  }

  /** Deletes the thread if it has expired, and otherwise moves its entry for the sweep. */
  async sweep(dueKey: string): Promise<void> {
    await this.find()
    const head = this.#head
    const next = head && !this.#hasExpired ? { ...head, dueMs: head.untilMs } : undefined
    if (dueKey === this.#dueKey(head?.dueMs ?? 0)) await this.#replaceHead(next)
    else await this.#parts.store.txn({ then: [deleteKey(dueKey)] })
  }

  /**
   * Resolves a checkpoint's commit early if a task's writes on top of it are in the same batch. The graph is then not
   * waiting for that checkpoint, and the writes still report a failure. LangGraph hands over the next checkpoint only
   * after this one, so that can now join the batch too.
   */
  #resolveCheckpointEarly(key: string, done: PromiseWithResolvers<void>): void {
    this.#pendingByKey.set(key, done)
    const checkpoint = key.slice(1).replace(/\/$/, '')
    if (this.#pendingByKey.has(`w${checkpoint}/`)) this.#pendingByKey.get(`c${checkpoint}`)?.resolve()
  }

  /** Takes a head that was read at `revision`. The cached items are dropped if the thread was replaced. */
  #adopt(kv: KeyValue | undefined, revision: number): void {
    if (revision < this.#seen.read) return
    const head = kv && recordIn<Head>(kv)
    const created = kv?.createRevision ?? 0
    const isOther = created !== this.#seen.created || (head?.commits ?? 0) < (this.#head?.commits ?? 0)
    if (isOther) this.heaps = new ItemHeaps()
    this.#head = head
    this.#seen = { created, written: kv?.modRevision ?? 0, read: revision }
  }

  async #loadItems(trees: readonly Stored[]): Promise<ItemHeaps> {
    const { heaps } = this
    for (let spans = heaps.missing(trees); spans.length > 0; spans = heaps.missing(trees)) {
      const some = spans.slice(0, maxOperations)
      const { chars } = heaps
      const keyAt = (heap: string, index: number): string => this.prefix + segmentKey(heap, index)
      const ranges = some.map(([heap, segment, , to]) => ({
        key: keyAt(heap, segment),
        end: keyAt(heap, to),
      }))
      const found = await this.find(...ranges)
      for (const [at, [heap]] of some.entries())
        for (const kv of found[at] ?? [])
          heaps.add({ heap, start: parseInt(kv.key.slice(-sortableDigits), 36), texts: await this.open(kv) })
      const foundNothing = heaps.chars === chars && heaps.missing(some).length > 0
      if (foundNothing || heaps !== this.heaps) throw deletedMeanwhile()
    }
    return heaps
  }

  async #saveAll(): Promise<void> {
    this.#isSaving = true
    while (this.#pending.length > 0) {
      await new Promise<void>((resolve) => this.#parts.world.timers.immediate(resolve))
      const batch = new Set(this.#pending.splice(0))
      this.#pendingByKey.clear()
      try {
        for (let conflicts = 0; !(await this.#save(batch)); conflicts++) {
          if (conflicts === maxConflicts)
            throw refusal('overloaded', 'too many processes write to this thread at once')
          await this.find()
        }
        for (const { done } of batch) done.resolve()
      } catch (error) {
        for (const { done } of batch) done.reject(error)
      }
    }
    this.#isSaving = false
  }

  /** Writes one batch. Returns false if another process has changed the head. */
  async #save(batch: Set<PendingCommit>): Promise<boolean> {
    // Without the parent's items, a thread that has left the cache would store its conversation again.
    const parent = [...batch].flatMap((pending) => pending.changes).find(({ after }) => after)?.after
    if (this.#seen.read === 0) await (parent ? this.read(parent) : this.find())
    if (this.#hasExpired && !(await this.#replaceHead(undefined))) return false
    const { world, keepMs } = this.#parts
    const former = this.#head
    const { heaps } = this
    let owner = former?.owner
    let { written } = this.#seen
    for (const pending of batch)
      try {
        if (pending.admit !== undefined) owner = await pending.admit(owner)
      } catch (error) {
        batch.delete(pending)
        pending.done.reject(error)
      }
    if (batch.size === 0) return true
    const commits = (former?.commits ?? 0) + 1
    const lengths = new Map(former?.lengths)
    const { pack, segments } = heaps.packer(lengths)
    const changes = [...batch].flatMap((pending) => pending.changes)
    // Values with a heap are packed first, so that a node's writes can point to the items of the next checkpoint.
    const shared = changes.map(({ values }) => values.map(([tree, heap]) => heap && pack(tree, heap)))
    const records = changes.flatMap(({ key, about, values }, at) =>
      this.#puts(key.endsWith('/') ? key + sortable(commits * maxChangesPerCommit + at) : key, {
        about,
        values: values.map(([tree], index) => shared[at]?.[index] || pack(tree)),
      }),
    )
    const items = [...segments.values()].flatMap(({ heap, start, texts }) =>
      this.#puts(segmentKey(heap, start), texts),
    )
    const untilMs = keepMs && Math.ceil(world.clock.wallMs() + keepMs)
    const head = { commits, lengths: [...lengths], owner, untilMs, dueMs: former?.dueMs ?? untilMs }
    // Nothing points to items or pieces before they are stored, so a crash between two transactions is harmless.
    for (const operations of inTransactions([...items, ...records])) {
      if (written !== this.#seen.written || !(await this.#replaceHead(head, operations))) return false
      written = this.#seen.written
    }
    for (const segment of segments.values()) heaps.add(segment)
    return true
  }

  /** Swaps the head, or deletes the thread if `head` is undefined. Returns false on a conflict. */
  async #replaceHead(head: Head | undefined, operations: readonly Operation[] = []): Promise<boolean> {
    const { created, written } = this.#seen
    const formerMs = this.#head?.dueMs
    const headWrite = head ? putJson(this.#headKey, head) : deleteKey(this.#headKey)
    const then = [headWrite, ...operations]
    if (head === undefined) then.push({ op: 'delete', ...prefixRange(this.prefix) })
    if (formerMs !== head?.dueMs && formerMs !== undefined) then.push(deleteKey(this.#dueKey(formerMs)))
    if (formerMs !== head?.dueMs && head?.dueMs !== undefined) then.push(putJson(this.#dueKey(head.dueMs), 0))
    const revision = await this.#parts.writes.write({ compare: [writtenAt(this.#headKey, written)], then })
    if (revision === undefined) return false
    if (head === undefined) this.#adopt(undefined, revision)
    else if (revision >= this.#seen.read) {
      this.#head = head
      this.#seen = { created: created || revision, written: revision, read: revision }
    }
    return true
  }

  #dueKey(dueMs: number): string {
    return `${this.#parts.root}d/${sortable(dueMs)}/${this.#segment}`
  }

  /** A large record is stored in pieces, and its key holds their name. */
  #puts(key: string, record: unknown): Operation[] {
    const whole = putJson(this.prefix + key, record) as Put
    if (whole.value.length <= pieceBytes) return [whole]
    const name = randomId(this.#parts.world)
    const pieces = Array.from({ length: Math.ceil(whole.value.length / pieceBytes) }, (_, at): Put => {
      const value = whole.value.subarray(at * pieceBytes, (at + 1) * pieceBytes)
      return { op: 'put', key: `${this.prefix}p/${name}/${sortable(at)}`, value }
    })
    return [...pieces, putJson(whole.key, name)]
  }
}

type Put = Extract<Operation, { op: 'put' }>

/** A transaction may write a key only once, so the last write of each counts. */
function inTransactions(operations: readonly Operation[]): Operation[][] {
  const all: Operation[][] = [[]]
  let bytes = 0
  for (const put of new Map(operations.map((each) => [each.key, each as Put])).values()) {
    bytes += put.value.length
    if (bytes > 3 * pieceBytes || all.at(-1)?.length === maxOperations) {
      all.push([])
      bytes = put.value.length
    }
    all.at(-1)?.push(put)
  }
  return all
}

function deletedMeanwhile(): Error {
  return refusal('not-found', 'the thread was deleted while it was being read')
}
