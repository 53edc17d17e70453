// Ends a live stream that is a workflow run's output, and chooses its leases. While the run is unfinished, all keys are
// "held" on the longest lease. Afterwards the chunks get the retention, and the head key is "kept" as long as the
// run, so that a late follower still gets an end.
import { prefixRange } from '../../../core/base/bytes.ts'
import { sum } from '../../../core/base/sum.ts'
import { writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { KeptRunState, NewContent, RunState, StreamEnd } from '../../../core/block/run-output.ts'
import { ifError } from '../../../core/contracts/errors.ts'
import { type KeyValue, limitsOf, type Operation } from '../../../core/contracts/store.ts'
import type { World } from '../../../core/contracts/world.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { livePagesPrefix } from '../bus-keys.ts'
import { maxInlineBytes, pageWrites } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import { emptyHead, type Head, headIn, putHead, type StoredHead, textOf } from './live-records.ts'

export interface RunStream {
  readonly parts: LiveParts
  readonly key: string
  readonly retentionMs: number
}

/** The most pages that move in a run's last commit, which has writes of its own. */
const maxPagesAtEnd = 32

const pagesOf = ({ id }: Head) => prefixRange(`${livePagesPrefix}${id}/`)

/** The head that matches the state of the stream's workflow run, or `undefined` if `found` already does. */
export function headForRun(
  world: World,
  found: Head,
  { startedMs, hasEnded, error }: RunState,
): Head | undefined {
  const isOfEarlierRun = (found.erasedMs ?? found.run?.startedMs ?? startedMs) < startedMs
  const head = isOfEarlierRun ? emptyHead(world) : found
  // `run` is set if a run's end has ended the stream. An end that the application itself has written is kept.
  const { run } = head
  const isOwnEnd = (run ?? head).state === 'ended'
  if (hasEnded) {
    if (isOwnEnd || (head.state === 'ended' && head.error === error)) return undefined
    return { ...head, state: 'ended', error, run: run ?? { startedMs, state: head.state } }
  }
  if (run === undefined) return isOfEarlierRun ? head : undefined
  // The run was resumed, so the stream returns to its state before that end.
  const isHeld = run.isKept ? false : head.isHeld
  return { ...head, state: run.state, error: isOwnEnd ? head.error : undefined, run: undefined, isHeld }
}

/** Creates the stream of a new run, without a read. Resolves with false if it exists. */
export async function reserve({ parts: { store, world, writes }, key }: RunStream): Promise<boolean> {
  const { lease } = await store.grantLease({ ttlMs: limitsOf(store.capabilities).leaseTtlMsMax })
  const then = [putHead(key, { ...emptyHead(world), isHeld: true }, lease)]
  if ((await writes.write({ compare: [writtenAt(key, 0)], then })) !== undefined) return true
  await store.revokeLease(lease)
  return false
}

/** Moves the stream to the leases that suit its run. `stored` is its head, as last seen. Safe to repeat. */
export async function leaseForRun(
  stream: RunStream,
  run: KeptRunState,
  stored: StoredHead | undefined,
): Promise<void> {
  const { parts, key } = stream
  const { store, world, reads, writes } = parts
  const current = stored ? headIn(stored) : emptyHead(world)
  const isBeingWritten = current.state === 'open' && current.attempt > 0 && current.bytes === undefined
  // An ended run's stream must have ended too. An open run's stream cannot move while a writer uses its lease.
  if (run.hasEnded && (current.state !== 'ended' || current.run?.isKept)) return
  if (!run.hasEnded && (current.isHeld ?? isBeingWritten)) return
  const pages = stored ? (await readWholeRange(store, pagesOf(current))).kvs : []
  const puts = await movesOf(stream, run, current, pages, (ttlMs) => parts.leases.grant(ttlMs))
  const compare = [writtenAt(key, stored?.modRevision ?? 0)]
  for (const then of inChunks(puts, bytesOf, { maxCount: 64, bytesMax: maxInlineBytes }))
    if ((await writes.write({ compare, then })) === undefined)
      return await leaseForRun(stream, run, (await reads.read([key]))[0])
  // Only the pages of replaced attempts are left on the old lease.
  await (stored && store.revokeLease(stored.lease))?.catch(ifError('lease-not-found'))
}

/** The writes that end a small stream and move it, in one step. With `content`, they create it. */
export async function endWrites(
  stream: RunStream,
  run: KeptRunState,
  content: NewContent | undefined,
): Promise<StreamEnd | undefined> {
  const { parts, key } = stream
  const { store, world, reads } = parts
  const [stored] = content ? [] : await reads.read([key])
  const found = stored ? headIn(stored) : emptyHead(world)
  // Nothing repeats `cleanUp` after a crash, so the old lease must hold no pages of a replaced attempt.
  if (found.attempt > 1 || (found.run ?? found.erasedMs) !== undefined) return undefined
  const bytes = sum((content ?? found).chunks.map((chunk) => Buffer.byteLength(textOf(chunk))))
  const written = content?.chunks.length ? { ...found, ...content, attempt: 1, bytes } : found
  const range = { ...pagesOf(found), limit: maxPagesAtEnd, skipCount: true }
  const { kvs: pages, more } = found.attempt > 0 ? await store.range(range) : { kvs: [], more: false }
  if (more || bytes + sum(pages.map(({ value }) => value.length)) > maxInlineBytes) return undefined
  const ended = headForRun(world, written, run) ?? written
  return {
    compare: [writtenAt(key, stored?.modRevision ?? 0)],
    then: await movesOf(stream, run, ended, pages, (ttlMs) => parts.leases.take(ttlMs)),
    cleanUp: async () => void (await (stored && store.revokeLease(stored.lease))?.catch(() => {})),
  }
}

/** Grants the new leases, and returns the writes that put the pages, and then the head, on them. */
async function movesOf(
  { parts: { store, world }, key, retentionMs }: RunStream,
  { startedMs, hasEnded, keepMs }: KeptRunState,
  current: Head,
  pages: readonly KeyValue[],
  grant: (ttlMs: number) => Promise<number>,
): Promise<Operation[]> {
  const { leaseTtlMsMax } = limitsOf(store.capabilities)
  const moved = (lease: number) =>
    pages.map(({ key, value }): Operation => ({ op: 'put', key, value, lease }))
  if (!hasEnded) {
    const lease = await grant(leaseTtlMsMax)
    const havePagesExpired = current.start > 0 && pages.length === 0
    const head = { ...(havePagesExpired ? emptyHead(world) : current), isHeld: true }
    return [...moved(lease), putHead(key, head, lease)]
  }
  const { id, start, chunks, state, run = { startedMs, state } } = current
  const head: Head = { ...current, isHeld: undefined, run: { ...run, isKept: true } }
  // The name of an erased stream stays only for the retention.
  const headOutlastsPages = keepMs > retentionMs && current.erasedMs === undefined
  if (!headOutlastsPages || pages.length + chunks.length === 0) {
    const lease = await grant(headOutlastsPages ? keepMs : retentionMs)
    return [...moved(lease), putHead(key, head, lease)]
  }
  // The head's own chunks move to a page, so that they expire with the others.
  const [lease, headLease] = await Promise.all([grant(retentionMs), grant(keepMs)])
  return [
    ...moved(lease),
    ...pageWrites(id, start, chunks.map(textOf), lease),
    putHead(key, { ...head, start: start + chunks.length, chunks: [] }, headLease),
  ]
}

function bytesOf(operation: Operation): number {
  return operation.op === 'put' ? operation.value.length : 0
}
