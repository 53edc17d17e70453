/**
 * Which layout a queue is in. The key `upgrade` is the seal: while it exists, no dispatcher of version 0.1.0 can run.
 *
 *     old layout --a new worker starts--> sealed --only old workers are left--> returning --> old layout
 *
 * Every step of a move or a return requires the seal to be unchanged, so starting one stops the other.
 */
import { type KeySpan, prefixRange } from '../../../core/base/bytes.ts'
import { recordIn } from '../../../core/block/key-operations.ts'
import type { CallOptions, KeyValue, RangeReply, RangeRequest, Store } from '../../../core/contracts/store.ts'
import type { QueueKeys } from '../queue-keys.ts'
import type { QueueLink } from '../queue-link.ts'

export interface LayoutState {
  /** Keys under `jobs/`, moved or not. */
  readonly oldJobs: number
  readonly hasOldData: boolean
  readonly hasOldWorkers: boolean
  readonly hasNewWorkers: boolean
  readonly hasStandIns: boolean
  readonly seal: KeyValue | undefined
  readonly isSealed: boolean
  readonly isReturning: boolean
  /** Every job from before the seal has been moved. */
  readonly isMoved: boolean
  /** See {@link interopKey}. */
  readonly interop: KeyValue | undefined
}

/** The value of the seal during a return. Otherwise it is the time of sealing, or `true` if version 0.2.0 wrote it. */
export const returning = 'returning'
/** An old producer counts as present for this long after it has added a job. */
export const presenceMs = 60_000

/** Holds the time when an old process was last seen. It sorts right after `inbox/`, so one range guards an add against both. */
export const interopKey = ({ prefix }: QueueKeys): string => `${prefix}interop`
export const oldJobsRange = ({ prefix }: QueueKeys): KeySpan => prefixRange(`${prefix}jobs/`)

export async function layoutOf({ store, keys }: QueueLink, call?: CallOptions): Promise<LayoutState> {
  const ranges = ['jobs', 'done', 'dead', 'upgrade', 'workers'].map((kind) =>
    prefixRange(`${keys.prefix}${kind}/`),
  )
  const counted = [...ranges, keys.range('members')].map((range) => ({ ...range, countOnly: true }))
  const singles = ['paused', 'upgraded', 'upgrade'].map((name) => ({ key: keys.prefix + name }))
  const replies = await readRanges(store, [...counted, ...singles, { key: interopKey(keys) }], call)
  const [jobs = 0, done, dead, standIns, workers, members, paused, moved] = replies.map(({ count }) => count)
  const [seal, interop] = replies.slice(-2).map(({ kvs }) => kvs[0])
  return {
    oldJobs: jobs,
    hasOldData: [jobs, done, dead, standIns, paused].some((count) => count !== 0),
    hasOldWorkers: workers !== 0,
    hasNewWorkers: members !== 0,
    hasStandIns: standIns !== 0,
    seal,
    isSealed: isIntact(seal),
    isReturning: seal !== undefined && !isIntact(seal),
    isMoved: moved !== 0 && isIntact(seal),
    interop,
  }
}

export function isIntact(seal: KeyValue | undefined): boolean {
  return seal !== undefined && recordIn(seal) !== returning
}

export function hasOldProcesses({ hasOldWorkers, interop }: LayoutState, nowMs: number): boolean {
  return hasOldWorkers || (interop !== undefined && Math.abs(nowMs - recordIn<number>(interop)) < presenceMs)
}

/** At one revision. */
export async function readRanges(
  store: Store,
  requests: readonly RangeRequest[],
  call?: CallOptions,
): Promise<Omit<RangeReply, 'revision'>[]> {
  const { replies } = await store.txn(
    { then: requests.map((request) => ({ op: 'range', ...request })) },
    call,
  )
  return replies.filter((reply) => reply.op === 'range')
}
