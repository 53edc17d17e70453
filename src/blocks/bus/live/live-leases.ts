// Chooses the leases of a live stream that is a workflow run's output. While the run is unfinished, all keys are
// "held" on the longest lease. Afterwards the chunks get the retention, and the head key is "kept" as long as the
// run, so that a late follower still gets an end.
import { prefixRange } from '../../../core/base/bytes.ts'
import { writtenAt } from '../../../core/block/key-operations.ts'
import { readWholeRange } from '../../../core/block/range-pages.ts'
import type { RunState } from '../../../core/block/run-output.ts'
import { ifError } from '../../../core/contracts/errors.ts'
import { limitsOf, type Operation } from '../../../core/contracts/store.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { livePagesPrefix } from '../bus-keys.ts'
import { maxInlineBytes, pageWrites } from './live-pages.ts'
import type { LiveParts } from './live-parts.ts'
import { emptyHead, type Head, headIn, putHead, textOf } from './live-records.ts'

/** Moves the stream to the leases that suit its run. Safe to repeat. */
export async function leaseForRun(
  parts: LiveParts,
  key: string,
  retentionMs: number,
  { startedMs, hasEnded, keepMs = 0 }: RunState,
): Promise<void> {
  const { store, world, reads, writes } = parts
  const { leaseTtlMsMax } = limitsOf(store.capabilities)
  const grant = async (ttlMs: number): Promise<number> =>
    (await store.grantLease({ ttlMs: Math.min(Math.ceil(ttlMs), leaseTtlMsMax) })).lease
  const [stored] = await reads.read([key])
  const current = stored ? headIn(stored) : emptyHead(world)
  const isBeingWritten = current.state === 'open' && current.attempt > 0 && current.bytes === undefined
  // An ended run's stream must have ended too. An open run's stream cannot move while a writer uses its lease.
  if (hasEnded && (current.state !== 'ended' || current.run?.isKept)) return
  if (!hasEnded && (current.isHeld ?? isBeingWritten)) return
  const pageRange = prefixRange(`${livePagesPrefix}${current.id}/`)
  const pages = stored ? (await readWholeRange(store, pageRange)).kvs : []
  const lease = await grant(hasEnded ? retentionMs : leaseTtlMsMax)
  const puts = pages.map(({ key, value }): Operation => ({ op: 'put', key, value, lease }))
  const havePagesExpired = current.start > 0 && pages.length === 0
  let head: Head = { ...(havePagesExpired ? emptyHead(world) : current), isHeld: true }
  if (hasEnded) {
    // The head's own chunks move to a page, so that they expire with the others.
    const { id, start, chunks, state, run = { startedMs, state } } = current
    puts.push(...pageWrites(id, start, chunks.map(textOf), lease))
    const keptRun = { ...run, isKept: true } as const
    head = { ...current, isHeld: undefined, start: start + chunks.length, chunks: [], run: keptRun }
  }
  // The name of an erased stream stays only for the retention.
  const headOutlastsPages = hasEnded && keepMs > retentionMs && current.erasedMs === undefined
  puts.push(putHead(key, head, headOutlastsPages ? await grant(keepMs) : lease))
  const compare = [writtenAt(key, stored?.modRevision ?? 0)]
  for (const then of inChunks(puts, bytesOf, { maxCount: 64, bytesMax: maxInlineBytes })) {
    if ((await writes.write({ compare, then })) !== undefined) continue
    return await leaseForRun(parts, key, retentionMs, { startedMs, hasEnded, keepMs, error: undefined })
  }
  // Only the pages of replaced attempts are left on the old lease.
  await (stored && store.revokeLease(stored.lease))?.catch(ifError('lease-not-found'))
}

function bytesOf(operation: Operation): number {
  return operation.op === 'put' ? operation.value.length : 0
}
