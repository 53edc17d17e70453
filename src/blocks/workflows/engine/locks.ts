import type { Fence } from '../../../core/block/fencing.ts'
import { reject } from '../../../core/retries/retry-errors.ts'
import type { RunCondition } from '../storage/run-store.ts'
import type { Journal } from './journal.ts'
import { phaseOf } from '../model/lifecycle.ts'
import type { RunRecord, StepRecord } from '../model/run-record.ts'

/** The deadlock search visits at most this many locks and runs, since one commit must confirm them all. */
const maxSearched = 64

/** One attempt of `workflow.lock`. It rejects while another run holds the lock, and for good in a deadlock. */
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
 * Searches the wait-for graph for a cycle through this run, and describes it. A cycle counts only if this wait is
 * certain to time out: its runs wait for nothing but each other's locks and ends, and none of them gives up sooner.
 */
async function deadlockOf(
  { parts: { runs, heldLock }, path, record: ownRecord }: Readonly<Journal>,
  wanted: string,
): Promise<string | undefined> {
  const ownEndMs = endOf(
    ownRecord,
    waitsOf(ownRecord)?.find(({ lock }) => lock?.key === wanted),
  )
  // The nodes to visit, each with the route to it. A node is a run's path, or a lock's key, which begins with a slash.
  const routes = new Map([[path, [] as string[]]])
  const expect: RunCondition[] = []
  let cycle: string[] | undefined
  for (const [node, route] of routes) {
    const isLock = node.startsWith('/')
    const trail = [...route, isLock ? `lock ${node.slice(node.lastIndexOf('/') + 1)}` : node]
    const follow = (next: string): void => {
      if (next === path) cycle ??= [...trail, path]
      if (!routes.has(next)) routes.set(next, trail)
    }
    if (routes.size > maxSearched) return undefined
    if (isLock) {
      const lock = await heldLock(node)
      // The run that seems to wait for this lock may have taken it, and not yet have stored that.
      if (lock === undefined || lock.holder === route.at(-1)) return undefined
      expect.push({ is: 'still-held', lock })
      follow(lock.holder)
      continue
    }
    const run = await runs.open(node)
    if (run === undefined) return undefined
    const head = run.record
    const mayBeStuck = head.dispatch.job === undefined && waitsOf(head) !== undefined
    const record = route.length === 0 ? ownRecord : mayBeStuck && (await runs.load(run))?.record
    const waits = (record && waitsOf(record)) || []
    if (waits.length === 0 || waits.some((step) => endOf(head, step) < ownEndMs)) return undefined
    if (head.status.isFinal !== true && (head.timing.deadlineMs ?? Infinity) < ownEndMs) return undefined
    expect.push({ is: 'unchanged', run }, { is: 'not-cancelled', path: node })
    for (const { lock, child } of waits) follow(lock?.key ?? child?.path ?? '')
  }
  if (cycle === undefined || !(await runs.commit({ expect }))) return undefined
  return decodeURIComponent(cycle.join(' -> '))
}

/** The open steps of a run that waits only for locks and children. Otherwise `undefined`. */
function waitsOf(record: RunRecord): StepRecord[] | undefined {
  const open = record.steps.filter(({ state }) => state === 'open')
  const isStuck = open.every(({ lock, child }) => (lock?.waitMs ?? child) !== undefined)
  return phaseOf(record) === 'running' && isStuck ? open : undefined
}

function endOf({ status: { isFinal } }: RunRecord, step: StepRecord | undefined): number {
  return isFinal === true || step?.lock?.waitMs === undefined ? Infinity : step.atMs + step.lock.waitMs
}
