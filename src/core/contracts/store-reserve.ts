/**
 * Which writes a full store still takes. Above its quota lies a reserve for finishing work and freeing room:
 *
 *     quota |-- start --|------- finish -------|-- upkeep --|
 *           0          1/4                    3/4           1
 *
 * Workers stop starting work long before its ends stop fitting, and the last part stays free for clean-up.
 * The keys of a transaction decide its share. So older clients get the reserve too, and no request needs a flag.
 */
import { isAlthingError } from './errors.ts'
import type { Compare, Operation } from './store.ts'

export const reserveShares = { none: 0, move: 0.125, start: 0.25, finish: 0.75, upkeep: 1 } as const

/** The reserve is this part of the quota, and at least `bytesMin`. */
export const reserveSize = { share: 1 / 16, bytesMin: 8 * 1024 * 1024 } as const

const blocksPrefix = '/althing/'

/** Matches keys by their prefix. `*` stands for one name. */
function keysUnder(...prefixes: readonly string[]): RegExp {
  return new RegExp(`^${blocksPrefix}(?:${prefixes.join('|').replaceAll('*', '[^/]+')})`)
}

const runs = ['queues/*/(active|held)/', 'compute/live/runs/', 'cron/runs/']
const runKeys = keysUnder(...runs)
/** Work in flight. A transaction that requires one of these keys may write anything, also the user's keys. */
const inFlightKeys = keysUnder(...runs, 'transactions/(open|idempotency/running|branches/undecided)/')
const newWorkKeys = keysUnder('queues/*/(jobs|job|inbox)/')
/** Jobs that must move into their queue before they can run. Moving takes room, so it stops before starting does. */
const unmovedKeys = keysUnder('queues/*/(jobs|done|dead|inbox)/')
const movedKeys = keysUnder('queues/*/job/')
/** Needed to start work, but traffic can multiply them. */
const startKeys = keysUnder(
  'actors/*/(receipts|results)/',
  'cron/schedules/',
  'cron-history/',
  'ids/',
  'queues/*/rates/',
  'services/',
  'sessions/ended/',
)
/** Keys of live processes, positions, and the records that a deletion or a cancellation leaves. */
const upkeepKeys = keysUnder(
  '(accepted|alerts|audit|elections|locks|semaphores)/',
  'actors/*/(parts|live/|figures/|gates/)',
  'caches/changes$',
  'compute/(scheduler|live/(workers|tasks)/|ended/|expiry/)',
  'cron/clocks/',
  'files/(swept|[glqst]/)',
  'queues/*/(dispatcher|paused|figures|workers/|done/|dead/)',
  'queues/*/(head|meta|upgrade|(job|body|note|line|news|turns|members|after|reuse)/)',
  'queue-calls/',
  'streams/jobs/*/(job|pause)$',
  'topics/*/groups/',
  'transactions/relays/',
  'tree/children/',
)

/** A test compares these with the keys that the blocks declare. */
export const reservedKeys = [inFlightKeys, newWorkKeys, startKeys, upkeepKeys]

/** Other `no-space` errors name a `limit`, such as that of the keys on a lease. Freeing room does not help those. */
export function isStoreFull(error: unknown): boolean {
  return isAlthingError(error, 'no-space') && error.details?.['limit'] === undefined
}

export function isBlockKey(key: string): boolean {
  return key.startsWith(blocksPrefix)
}

/** Writes that begin by adding a job get no reserve, whatever else they do. */
export function addsWork(operations: readonly Operation[]): boolean {
  const first = operations[0]
  return first?.op === 'put' && newWorkKeys.test(first.key)
}

/** How much of the reserve a transaction may fill, from 0 to 1. Its least entitled put decides. */
export function reserveShare(txn: {
  readonly compare: readonly Compare[]
  readonly then: readonly Operation[]
  readonly else: readonly Operation[]
}): number {
  if (addsWork(txn.then)) return movesWork(txn.then) ? reserveShares.move : reserveShares.none
  const held = new Set(txn.compare.filter(requiresWork).map(({ key }) => key))
  let share: number = reserveShares.upkeep
  for (const { op, key } of txn.then) if (op === 'put') share = Math.min(share, shareOfPut(key, held))
  for (const { op, key } of txn.else) if (op === 'put') share = Math.min(share, shareOfPut(key, new Set()))
  return share
}

function movesWork(operations: readonly Operation[]): boolean {
  return (
    movedKeys.test(operations[0]?.key ?? '') &&
    operations.some(({ op, key }) => op !== 'range' && unmovedKeys.test(key))
  )
}

function requiresWork({ key, op, value }: Compare): boolean {
  return (op === '>' || (op === '=' && value !== 0)) && inFlightKeys.test(key)
}

function shareOfPut(key: string, held: ReadonlySet<string>): number {
  if (runKeys.test(key) && !held.has(key)) return reserveShares.start
  if (held.size > 0) return reserveShares.finish
  if (upkeepKeys.test(key)) return reserveShares.upkeep
  return startKeys.test(key) ? reserveShares.start : reserveShares.none
}
