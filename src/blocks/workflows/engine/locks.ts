import type { Fence } from '../../../core/block/fencing.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { RunCondition } from '../storage/run-store.ts'
import type { Journal } from './journal.ts'
import { phaseOf } from '../model/lifecycle.ts'
import type { RunRecord, StepRecord } from '../model/run-record.ts'

/** Locks and runs, which are all checked in one commit. */
const maxSearched = 64

/** Rejects while another workflow holds the lock. */
export async function takeLock(journal: Readonly<Journal>, key: string, attempt: number): Promise<Fence> {
  const { parts, path, job } = journal
  const lock = await parts.runs.lock(key, path, job.fence)
  if (lock?.holder === path) return { key, token: lock.token }
  const held = `the lock is held by ${decodeURIComponent(lock?.holder ?? 'nobody')}`
  const cycle = attempt > 1 && (await deadlockOf(journal, key))
  const error = new Error(cycle ? `${held}, in a deadlock: ${cycle}` : held)
  throw cycle ? reject(error) : error
}

/**
 * Names the cycle if this wait is certain to time out. That takes workflows which wait for nothing but each other's
 * locks and ends, and none of which gives up sooner.
 */
async function deadlockOf(
  { parts: { runs, heldLock }, path, record: own }: Readonly<Journal>,
  wanted: string,
): Promise<string | undefined> {
  const ownEndMs = endOf(
    own,
    waitsOf(own)?.find(({ lock }) => lock?.key === wanted),
  )
  // The paths of runs and the keys of locks to look at, each with the way that led there. Only a key begins with a slash.
  const found = new Map([[path, [] as string[]]])
  const expect: RunCondition[] = []
  let cycle: string[] | undefined
  for (const [place, way] of found) {
    const isLock = place.startsWith('/')
    const trail = [...way, isLock ? `lock ${place.slice(place.lastIndexOf('/') + 1)}` : place]
    const follow = (next: string): void => {
      if (next === path) cycle ??= [...trail, path]
      if (!found.has(next)) found.set(next, trail)
    }
    if (found.size > maxSearched) return undefined
    if (isLock) {
      const lock = await heldLock(place)
      // Its holder may have taken it, but not have stored that yet.
      if (lock === undefined || lock.holder === way.at(-1)) return undefined
      expect.push({ is: 'still-held', lock })
      follow(lock.holder)
      continue
    }
    const run = await runs.open(place)
    if (run === undefined) return undefined
    const head = run.record
    const mayBeStuck = head.dispatch.job === undefined && waitsOf(head) !== undefined
    const record = way.length === 0 ? own : mayBeStuck && (await runs.load(run))?.record
    const waits = (record && waitsOf(record)) || []
    if (waits.length === 0 || waits.some((step) => endOf(head, step) < ownEndMs)) return undefined
    if (head.status.isFinal !== true && (head.timing.deadlineMs ?? Infinity) < ownEndMs) return undefined
    expect.push({ is: 'unchanged', run }, { is: 'not-cancelled', path: place })
    for (const { lock, child } of waits) follow(lock?.key ?? child?.path ?? '')
  }
  if (cycle === undefined || !(await runs.commit({ expect }))) return undefined
  return decodeURIComponent(cycle.join(' -> '))
}

/** The open steps, unless the workflow can go on without a lock or a child. */
function waitsOf(record: RunRecord): StepRecord[] | undefined {
  const open = record.steps.filter(({ state }) => state === 'open')
  const isStuck = open.every(({ lock, child }) => (lock?.waitMs ?? child) !== undefined)
  return phaseOf(record) === 'running' && isStuck ? open : undefined
}

function endOf({ status: { isFinal } }: RunRecord, step: StepRecord | undefined): number {
  return isFinal === true || step?.lock?.waitMs === undefined ? Infinity : step.atMs + step.lock.waitMs
}
