// Starts an attempt to write a live stream, by replacing its "head": the key with the current attempt and the newest
// chunks. Older chunks are in "pages", and an "index" lists the "parts" that were appended (see `live-records.ts`). To
// append, the attempt continues the stream's pages. To replace chunks, it takes a new id, and copies those that stay.
// So `reset` always means that a client discards everything, which keeps clients simple.
import { fenceCompare, fencedTxn } from '../../../core/block/fencing.ts'
import { putJson, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { randomId } from '../../../core/block/names.ts'
import {
  type StepOrigin,
  stepOrigin,
  type WithStepLife,
  type WithStepOrigin,
} from '../../../core/block/step-origin.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { KeyValue, LeaseGrant, Operation } from '../../../core/contracts/store.ts'
import { firstChunks, type WithFirstChunks } from './live-extensions.ts'
import { allChunks, pageWrites } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import {
  belongsTo,
  chunksField,
  expired,
  type Head,
  headIn,
  type Index,
  indexKey,
  isUnstarted,
  onlyGrew,
  type Part,
  superseded,
  textOf,
  withChunks,
} from './live-records.ts'
import type { LiveOwner } from './live-types.ts'

export interface Attempt {
  readonly key: string
  readonly owner: LiveOwner & WithStepOrigin & WithStepLife & WithFirstChunks
  readonly retentionMs: number
  readonly ends: boolean
  /** Set if the attempt appends a part. */
  readonly part: Pick<Part, 'name' | 'run'> | undefined
}

/** The content and lease that an attempt starts with. */
interface Base extends Pick<LeaseGrant, 'lease' | 'ttlMs'> {
  readonly id: string
  readonly start: number
  readonly tail: string[]
  readonly bytes: number
  readonly index: Index
}

export interface Opened extends Base {
  readonly head: Omit<Head, 'chunks'>
  readonly revision: number
}

const maxParts = 2_000
const maxFirstTailBytes = 1_024
const erasedMessage = 'the live stream was erased; use another name until its retention has passed'

const tooManyParts = (): Error =>
  refusal('too-large', `a live stream has at most ${maxParts} parts`, { field: 'append', limit: maxParts })

export class LiveOpening {
  readonly #parts: LiveParts
  readonly #attempt: Attempt
  readonly #signal: AbortSignal
  readonly #origin: StepOrigin | undefined
  /** The heads that have been sent, by their `writer` or else their id, to recognise one whose reply was lost. */
  readonly #sent = new Map<string, Omit<Opened, 'revision'>>()

  constructor(parts: LiveParts, attempt: Attempt, signal: AbortSignal) {
    this.#parts = parts
    this.#attempt = attempt
    this.#signal = signal
    this.#origin = attempt.owner[stepOrigin]?.()
  }

  /** Safe to repeat after an unknown outcome. */
  async open(): Promise<Opened> {
    const { store, reads } = this.#parts
    const { key, owner } = this.#attempt
    const signal = this.#signal
    for (;;) {
      const [stored] = await reads.read([key])
      const opened = await this.#replaceHead(stored)
      if (opened !== undefined) return opened
      // Throws if the fence was the condition that failed.
      if (owner.fence !== undefined) await fencedTxn(store, owner.fence, {}, { signal })
    }
  }

  get #token(): number | undefined {
    const { fence, token } = this.#attempt.owner
    return fence === undefined ? token : undefined
  }

  /** Tries to replace the stored head. Returns `undefined` if it has changed meanwhile. */
  async #replaceHead(stored: KeyValue | undefined): Promise<Opened | undefined> {
    const { key, owner, part } = this.#attempt
    const token = this.#token
    const former = stored && headIn(stored)
    // An erasure fails the running attempt, whose retry would write the same data again.
    if (former?.erasedMs !== undefined && (this.#origin?.startedMs ?? 0) < former.erasedMs)
      throw refusal('stale-token', erasedMessage)
    // An earlier try may have been applied although its reply was lost.
    const applied = former && this.#sent.get(former.writer ?? former.id)
    if (applied && former.state === 'ended') throw superseded()
    if (applied && stored) return { ...applied, revision: stored.modRevision }
    if (part === undefined && token !== undefined && token < (former?.token ?? 0)) throw superseded()
    const first = owner[firstChunks]
    if (first !== undefined && former?.state === 'ended') throw superseded()
    const base =
      part && stored
        ? await this.#baseForAppend(stored, part)
        : await this.#copy(first?.map(textOf) ?? [], { former: former?.id, parts: [] }, stored)
    const { id, start, tail, lease, index } = base
    const attempt = (former?.attempt ?? 0) + 1
    const writer = part && randomId(this.#parts.world)
    const isHeld = former?.isHeld || undefined
    const head = { id, attempt, token: token ?? 0, state: 'open', writer, start, isHeld } as const
    const step = this.#origin?.tag
    if (part) index.parts.push({ ...part, step, token: head.token, start: start + tail.length })
    if (part && index.parts.length > maxParts) throw tooManyParts()
    const then: Operation[] = [{ op: 'put', key, value: withChunks(head, chunksField(tail)), lease }]
    // A head that a run has only reserved has no pages, and names no earlier ones, so `erase` need not find it.
    const isReserved = former !== undefined && isUnstarted(former) && stored?.version === 1
    if (part !== undefined || (former !== undefined && !isReserved))
      then.push(putJson(indexKey(id), index, lease))
    const compare = owner.fence === undefined ? [] : [fenceCompare(owner.fence)]
    // A replaced writer may still be adding chunks. A new id tolerates that, or a fast writer could never be replaced.
    if (former === undefined || id === former.id) compare.push(writtenAt(key, stored?.modRevision ?? 0))
    else compare.push(...(part ? onlyGrew(key, former) : belongsTo(key, former.id)))
    // Attempts in one process share a token. The earlier one's signal fires before the later one starts.
    this.#signal.throwIfAborted()
    this.#sent.set(writer ?? id, { ...base, head })
    const revision = await this.#parts.writes.write({ compare, then })
    return revision === undefined ? undefined : { ...base, head, revision }
  }

  /** Keeps every part except an unfinished one, those of this work's earlier attempts, and those a restart repeats. */
  async #baseForAppend(stored: KeyValue, { name, run }: Pick<Part, 'name' | 'run'>): Promise<Base> {
    const { store, reads } = this.#parts
    const signal = this.#signal
    const former = headIn(stored)
    const [found] = await reads.read([indexKey(former.id)])
    const index: Index = found ? recordIn(found) : { parts: [] }
    const last = index.parts.at(-1)
    const isRestarted = ({ step }: Part): boolean =>
      step !== undefined && this.#origin?.isForgotten(step) === true
    // An ended stream is written again only by a retry of the work that ended it, or by a restarted workflow.
    const repeatsEnd = this.#attempt.ends && last?.name === name && former.error === undefined
    const reopens = former.state === 'ended' && index.parts.some(isRestarted)
    if (former.state === 'ended' && !repeatsEnd && !reopens) throw superseded()
    const isOwn = (each: Part): boolean => each.name === name || isRestarted(each)
    const token = this.#token
    if (token !== undefined && index.parts.some((each) => isOwn(each) && each.token > token))
      throw superseded()
    const isLastFinished = former.writer === undefined && (former.state === 'open' || reopens)
    const isReplaced = (each: Part): boolean =>
      (each.name === name && each.run !== run) || isRestarted(each) || (each === last && !isLastFinished)
    if (!index.parts.some(isReplaced)) {
      const { ttlMs } = await store.keepLeaseAlive(stored.lease, { signal })
      const { id, start, chunks, bytes = 0 } = former
      return { id, start, tail: chunks.map(textOf), bytes, index, lease: stored.lease, ttlMs }
    }
    const chunks = await allChunks(store, former, { signal })
    if (chunks === undefined) throw expired()
    let kept = chunks.slice(0, index.parts[0]?.start)
    const parts: Part[] = []
    for (const [at, each] of index.parts.entries()) {
      // An unfinished part of other work keeps its entry, whose token still fences that work.
      if (!isOwn(each) || !isReplaced(each)) parts.push({ ...each, start: kept.length })
      if (!isReplaced(each)) kept = kept.concat(chunks.slice(each.start, index.parts[at + 1]?.start))
    }
    return await this.#copy(kept.map(textOf), { former: former.id, parts }, stored)
  }

  /** Gives these chunks a new id. A few stay in its head, and more get pages. A workflow's stream (`isHeld`) keeps its long lease. */
  async #copy(texts: readonly string[], index: Index, stored: KeyValue | undefined): Promise<Base> {
    const { store, world } = this.#parts
    const signal = this.#signal
    const id = randomId(world)
    const { lease, ttlMs } = await (stored && headIn(stored).isHeld
      ? store.keepLeaseAlive(stored.lease, { signal })
      : store.grantLease({ ttlMs: this.#attempt.retentionMs }, { signal }))
    const bytes = texts.reduce((sum, text) => sum + Buffer.byteLength(text), 0)
    if (bytes <= maxFirstTailBytes) return { id, start: 0, tail: [...texts], bytes, index, lease, ttlMs }
    for (const page of pageWrites(id, 0, texts, lease)) await store.txn({ then: [page] }, { signal })
    return { id, start: texts.length, tail: [], bytes, index, lease, ttlMs }
  }
}
