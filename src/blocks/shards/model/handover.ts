import type { ByteString } from '../../../core/base/bytes.ts'
import { eventKey } from '../../../core/model/key-space.ts'
import { hindered } from './hindrance.ts'
import type { ShardKeys } from './shard-keys.ts'
import type { RequestOf } from './shard-requests.ts'
import { union, without } from './spans.ts'

/**
 * A shard's state in its latest key transfer. The shard keeper drives a transfer through these commands:
 *
 *     target   receive, sweep what an earlier attempt left, stage the keys and their later changes
 *     source   handOver: it rejects the keys from now on, and returns the revision
 *     target   stage the last changes, takeOver: it serves the keys, with greater revisions
 *     source   sweep
 *
 * Two keepers may run at once, and any step may arrive twice or late. So each step names its transfer, and at the
 * target also its attempt and its step number.
 */
export interface TransferState {
  readonly id: number
  readonly attempt: number
  readonly step: number
  /** Whether the shard is waiting for its prepared transactions to end. It prepares no new ones meanwhile. */
  readonly isClosing: boolean
  /** The revision at which the spans changed, or 0 if they have not yet. */
  readonly revision: number
}

export const noTransfer: TransferState = { id: 0, attempt: 0, step: 0, isClosing: false, revision: 0 }

/**
 * The number of keys that one `sweep` examines. A sweep removes "strangers": keys that a shard has but does not own.
 */
const sweepKeys = 4_096

/** The part of a shard's model that a transfer changes. `prepared` holds its open cross-shard transactions. */
interface Shard {
  readonly keys: ShardKeys
  clock: number
  transfer: TransferState
  readonly prepared: { readonly size: number }
}

/** Starts a new attempt at the target, and returns its number, or 0 if the keys were already taken over. */
export function receive(shard: Shard, { transfer }: RequestOf<'receive'>): number {
  const { revision, attempt } = enterTransfer(shard, transfer)
  if (revision > 0) return 0
  shard.transfer = { ...noTransfer, id: transfer, attempt: attempt + 1 }
  return attempt + 1
}

/** Removes a page of keys that the shard does not own. Returns the next key, or `null`. The source uses attempt 0. */
export function sweep(shard: Shard, { transfer, attempt, from }: RequestOf<'sweep'>): ByteString | null {
  const { keys } = shard
  if (requireAttempt(shard, transfer, attempt).step > 0) throw hindered('superseded')
  if (!keys.ownership.hasStrangers) return null
  const page = keys.versions.keys(from, null, sweepKeys + 1, false)
  const next = page.length > sweepKeys ? (page.pop() as ByteString) : null
  for (const key of page) if (!keys.owns(key)) keys.remove(key)
  if (next === null) keys.ownership = { ...keys.ownership, hasStrangers: false }
  return next
}

/** Applies a numbered batch of the moving keys at the target, which does not serve them yet. */
export function stage(shard: Shard, { transfer, attempt, step, events }: RequestOf<'stage'>): null {
  const { keys } = shard
  const state = requireAttempt(shard, transfer, attempt)
  if (step <= state.step) return null
  if (step !== state.step + 1 || state.revision > 0) throw hindered('superseded')
  shard.transfer = { ...state, step }
  keys.ownership = { ...keys.ownership, hasStrangers: true }
  for (const event of events) {
    if (event.type === 'put') keys.place(event.kv)
    else keys.remove(eventKey(event))
  }
  return null
}

/** Gives up the spans at the source. Returns the handover's revision, or 0 while transactions are prepared. */
export function handOver(shard: Shard, { transfer, spans }: RequestOf<'handOver'>): number {
  enterTransfer(shard, transfer)
  if (!tryFixRevision(shard, shard.clock)) return shard.transfer.revision
  const { ownership } = shard.keys
  shard.keys.ownership = {
    ...ownership,
    spans: without(ownership.spans, spans),
    epoch: transfer,
    hasStrangers: true,
  }
  return shard.transfer.revision
}

/** Starts serving the spans at the target. Returns a revision, like {@link handOver}. */
export function takeOver(
  shard: Shard,
  { transfer, attempt, spans, revision }: RequestOf<'takeOver'>,
): number {
  requireAttempt(shard, transfer, attempt)
  if (!tryFixRevision(shard, Math.max(shard.clock, revision))) return shard.transfer.revision
  const { by, spans: before, since } = shard.keys.ownership
  shard.clock = shard.transfer.revision
  shard.keys.ownership = {
    by,
    spans: union(before, spans),
    epoch: transfer,
    since: Math.max(since, revision),
    hasStrangers: false,
  }
  return shard.transfer.revision
}

/**
 * Records the revision at which the spans change, and returns true. Returns false if they have already changed, or
 * must wait for prepared transactions, which were divided by the old spans.
 */
function tryFixRevision(shard: Shard, revision: number): boolean {
  if (shard.transfer.revision > 0) return false
  const isClosing = shard.prepared.size > 0
  shard.transfer = { ...shard.transfer, isClosing, revision: isClosing ? 0 : revision }
  return !isClosing
}

function enterTransfer(shard: Shard, id: number): TransferState {
  if (id < shard.transfer.id) throw hindered('superseded')
  if (id > shard.transfer.id) shard.transfer = { ...noTransfer, id }
  return shard.transfer
}

function requireAttempt({ transfer }: Shard, id: number, attempt: number): TransferState {
  if (transfer.id !== id || transfer.attempt !== attempt) throw hindered('superseded')
  return transfer
}
