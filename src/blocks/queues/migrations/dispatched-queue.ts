// Moves a queue out of the layout of `dispatched-records.ts`, in one direction. Every step is atomic and conditional,
// so any process can continue after a crash, and several can run at once. A restricted role still adds jobs to that
// layout: see `restricted-producer.ts`.
// Release 0.7 serves a queue from that layout until it finds these keys, so they stay:
// - `upgrade`, the seal: the time when the move began, or `returning` if a move back has begun instead;
// - `upgraded`: every job from before the seal has moved;
// - `dispatcher`: it has no lease, so that no process of 0.1 can take this role.
import { withAnySignal } from '../../../core/base/any-signal.ts'
import { prefixRange } from '../../../core/base/bytes.ts'
import { deleteKey, putJson, readKeys, recordIn, writtenAt } from '../../../core/block/key-operations.ts'
import { untilOlderProcessesLeave, upgradeStep } from '../../../core/block/older-processes.ts'
import { byCreation } from '../../../core/block/range-pages.ts'
import { refusal } from '../../../core/contracts/errors.ts'
import type { JobCommand } from '../../../core/contracts/job-store.ts'
import type { CallOptions, Compare, KeyValue, Operation } from '../../../core/contracts/store.ts'
import { untilAborted } from '../../../core/contracts/waiting.ts'
import { inChunks } from '../../../core/messages/in-chunks.ts'
import { unclaimed } from '../claims/claim.ts'
import { moveInboxBefore, readRanges, maxStepBytes } from '../inbox.ts'
import type { QueueLink } from '../queue-link.ts'
import {
  deletionsOf,
  isCopy,
  isUnchanged,
  keysOfKind,
  type OldEntry,
  readEntries,
} from './dispatched-records.ts'
import { moveOf } from './move-plan.ts'
import { lastSegment } from '../../../core/block/names.ts'

/** The worker name under which releases 0.2 to 0.7 claimed jobs for workers of 0.1. Its member key has no lease. */
const lender = '~0.1.0'
/** Ended jobs go first, so that their dependents find them. */
const jobKinds = ['done', 'dead', 'jobs', 'upgrade']
/** `upgrade-paused` records that `paused` has taken effect. */
const pauseNames = ['paused', 'upgrade-paused']
/** Leftover keys to delete. `interop` makes producers of 0.7 add their jobs under `jobs/`. */
const leftoverNames = ['interop', `members/${lender}`]
/** The writes of this many jobs fit into one transaction. */
const maxEntries = 12
/** Outlasts the lease of a worker that has crashed. */
const defaultWaitMs = 30_000

// Costs one read if there is nothing to move. Rejects with `incompatible-peer` if workers of 0.1 keep running. After
// `no-space`, the jobs that have moved can run, and so make room for the rest.
export async function moveDispatchedQueue(link: QueueLink, call: CallOptions = {}): Promise<void> {
  const { prefix } = link.keys
  const oldRanges = [
    ...['workers', ...jobKinds].map((kind) => prefixRange(`${prefix}${kind}/`)),
    ...[...pauseNames, ...leftoverNames].map((name) => ({ key: prefix + name })),
  ]
  const markers = [{ key: `${prefix}upgrade` }, { key: `${prefix}upgraded` }]
  const counts = oldRanges.map((range) => ({ ...range, countOnly: true }))
  const [seal, moved, ...found] = await readRanges(link.store, [...markers, ...counts], call)
  const wasMoveCompleted = isIntact(seal?.kvs[0]) && moved?.count !== 0
  const isHalfMoved = seal?.count !== 0 && !wasMoveCompleted
  if (!isHalfMoved && found.every(({ count }) => count === 0)) return
  const [oldWorkers] = found
  if (oldWorkers?.count !== 0) await untilWorkersLeave(link, call)
  await untilAborted(moveAll(link), call.signal)
}

async function untilWorkersLeave(link: QueueLink, { signal, timeoutMs }: CallOptions): Promise<void> {
  const { world, keys } = link
  const timeout = new AbortController()
  const timer = world.timers.after(timeoutMs ?? defaultWaitMs, () => timeout.abort())
  try {
    await withAnySignal([signal, timeout.signal], (any) =>
      untilOlderProcessesLeave(link, `${keys.prefix}workers/`, any),
    )
  } catch (error) {
    if (!timeout.signal.aborted) throw error
    throw refusal('incompatible-peer', `queue ${keys.name} still has workers of Althing 0.1. ${upgradeStep}`)
  } finally {
    timer.cancel()
  }
}

async function moveAll(link: QueueLink): Promise<void> {
  const { store, keys } = link
  const sealed = await seal(link)
  await movePause(link)
  const found = await Promise.all(jobKinds.map((kind) => keysOfKind(link, kind)))
  const ids = [...new Set(found.flatMap(byCreation).map(({ key }) => lastSegment(key)))]
  const stepLength = Math.min(maxEntries, link.maxAtomicJobs)
  for (let at = 0; at < ids.length;) at += await moveSome(link, ids.slice(at, at + stepLength))
  await releaseLenderJobs(link)
  const { succeeded } = await store.txn({
    compare: [sealed],
    then: [
      ...[...leftoverNames, 'figures'].map((name) => deleteKey(keys.prefix + name)),
      { op: 'delete', ...prefixRange(`${keys.prefix}rates/`) },
      putJson(`${keys.prefix}upgraded`, true),
    ],
  })
  if (!succeeded) await moveAll(link)
}

function isIntact(sealKv: KeyValue | undefined): sealKv is KeyValue {
  return sealKv !== undefined && recordIn(sealKv) !== 'returning'
}

/** Seals the queue unless it is sealed. Resolves with a condition that fails once a move back has begun. */
async function seal({ store, keys, world }: QueueLink): Promise<Compare> {
  const sealKey = `${keys.prefix}upgrade`
  for (;;) {
    const [found] = await readKeys(store, [sealKey])
    const unchanged = writtenAt(sealKey, found?.modRevision ?? 0)
    if (isIntact(found)) return unchanged
    const { succeeded } = await store.txn({
      compare: [unchanged],
      then: [
        putJson(`${keys.prefix}dispatcher`, true),
        putJson(sealKey, world.clock.wallMs()),
        deleteKey(`${keys.prefix}upgraded`),
      ],
    })
    if (succeeded)
      world.logger.log('info', 'converting a queue to the current storage format', { queue: keys.name })
  }
}

/** Applies the stored pause or resume, unless it has taken effect before. */
async function movePause(link: QueueLink): Promise<void> {
  const { store, keys, queue } = link
  const pauseKeys = pauseNames.map((name) => keys.prefix + name)
  for (;;) {
    const found = await readKeys(store, pauseKeys)
    const [paused, applied] = found
    if (paused === undefined && applied === undefined) return
    const isPending = paused === undefined || paused.modRevision > (applied?.modRevision ?? 0)
    await link.run({
      commands: [{ queue, type: 'configure', isPaused: isPending ? paused !== undefined : undefined }],
      txn: {
        compare: pauseKeys.map((key, i) => writtenAt(key, found[i]?.modRevision ?? 0)),
        then: pauseKeys.map(deleteKey),
      },
    })
  }
}

/** Moves the first of these jobs in one step. Resolves with how many ids are done, which is 0 after a conflict. */
async function moveSome(link: QueueLink, ids: readonly string[]): Promise<number> {
  const { keys, jobs, queue } = link
  const bytesOf = ({ open, dead, done }: OldEntry): number => (open ?? dead ?? done)?.value.length ?? 0
  const [read = []] = inChunks(await readEntries(link, ids), bytesOf, { bytesMax: maxStepBytes })
  const [entries, sealed] = await Promise.all([beforeInbox(link, read), seal(link)])
  const [currents, { nowMs }] = await Promise.all([jobs.get(queue, ids), link.status()])
  const moves = entries.map((entry, i) => moveOf(link, entry, currents[i], nowMs))
  const then: Operation[] = [...entries.flatMap(deletionsOf), ...moves.flatMap(({ writes = [] }) => writes)]
  if (then.length === 0) return entries.length
  const added = moves.flatMap(({ add, deadLetter = [] }) => (add ? [add, ...deadLetter] : []))
  const commands: JobCommand[] = [
    { queue, type: 'change', changes: moves.flatMap(({ change }) => change ?? []) },
    { queue, type: 'add', jobs: added },
  ]
  const compare = [sealed, ...entries.flatMap((entry) => isUnchanged(keys, entry))]
  const { refused } = await link.run({ commands, txn: { compare, then } })
  return refused === undefined ? entries.length : 0
}

/** Keeps commit order: moves the inbox's older jobs, and returns the entries before its next one. 0 means any order. */
async function beforeInbox(link: QueueLink, entries: readonly OldEntry[]): Promise<readonly OldEntry[]> {
  const revisions = entries.map((entry) =>
    entry.standIn !== undefined || isCopy(entry) ? 0 : (entry.open?.createRevision ?? 0),
  )
  const first = revisions.find((revision) => revision > 0)
  const next = first === undefined ? Infinity : await moveInboxBefore(link, first)
  const cut = revisions.findIndex((revision) => revision > next)
  return cut === -1 ? entries : entries.slice(0, cut)
}

/** The lender may have crashed between claiming a job and passing it on. Such a job has never started. */
async function releaseLenderJobs(link: QueueLink): Promise<void> {
  for await (const jobs of link.pages({ state: 'active', worker: lender, limit: 500 }))
    await Promise.all(jobs.map((job) => link.update({ change: unclaimed(job) })))
}
