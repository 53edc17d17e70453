// Commits changes to the tree in two round trips: read the paths, then write a transaction planned on those reads.

import { untilAborted } from '../../core/contracts/waiting.ts'
import { withTurn } from '../../core/block/with-turn.ts'
import { isAlthingError, refusal, retryableConflict } from '../../core/contracts/errors.ts'
import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import {
  type CallOptions,
  type LeaseId,
  limitsOf,
  type Operation,
  type ReadOptions,
  type Store,
  type WriteOptions,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { nodeFrom, type PathRead, pathRead } from './tree-node.ts'
import { stateRange, childrenRange, nodeKey, parentOf } from './tree-path.ts'
import { noNode, TreePlan, type TreeStep } from './tree-plan.ts'
import { transactionOf } from './tree-transaction.ts'
import type { TreeResult } from './tree-types.ts'

/** With `leaseMs`, a new node gets a lease of its own, which nobody renews. */
export type CommittedStep = TreeStep & { readonly leaseMs?: number | undefined }

interface TreeDependencies {
  readonly store: Store
  readonly world: Pick<World, 'clock'>
}

/** How often a call starts over because others changed what it read. Then it throws a retryable `conflict`. */
const maxAttempts = 200
const readsPerPath = 3

/** Reads each path's node, notes and child count, all at one revision. */
export async function readPaths(
  store: Store,
  paths: readonly string[],
  options?: ReadOptions,
): Promise<{ readonly reads: ReadonlyMap<string, PathRead>; readonly revision: number }> {
  const reads = new Map<string, PathRead>()
  const pathsAtOnce = Math.floor(limitsOf(store.capabilities).txnOperationsMax / readsPerPath)
  let revision: number | undefined
  for (let from = 0; from < paths.length; from += pathsAtOnce) {
    const batch = paths.slice(from, from + pathsAtOnce)
    const then = batch.flatMap((path): Operation[] => [
      { op: 'range', key: nodeKey(path), revision },
      { op: 'range', ...stateRange(path), revision },
      { op: 'range', ...childrenRange(path), countOnly: true, revision },
    ])
    const reply = await store.txn({ then }, options)
    revision ??= reply.revision
    const ranges = reply.replies.filter((each) => each.op === 'range')
    for (const [index, path] of batch.entries()) {
      const [node, sideKeys, children] = ranges.slice(index * readsPerPath, (index + 1) * readsPerPath)
      if (node?.more === true || sideKeys?.more === true)
        throw refusal('too-large', 'these nodes hold too much data for one read; use fewer nodes per call')
      reads.set(path, pathRead(node?.kvs[0], sideKeys?.kvs ?? [], children?.count ?? 0))
    }
  }
  return { reads, revision: revision ?? 0 }
}

/** Commits all steps in one transaction, or none. Throws the first refusal, or `too-large` if they do not fit. */
export function commitSteps(
  dependencies: TreeDependencies,
  steps: readonly CommittedStep[],
  options: WriteOptions = {},
): Promise<readonly TreeResult[]> {
  return withTurn(dependencies.store, (turn) => commitInTurn(dependencies, steps, options, turn))
}

async function commitInTurn(
  { store, world }: TreeDependencies,
  steps: readonly CommittedStep[],
  { fence, ...options }: WriteOptions,
  turn: (key: string) => Promise<void>,
): Promise<readonly TreeResult[]> {
  const stepPaths = steps.flatMap(pathsOf)
  let paths = [...new Set(stepPaths)]
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    // The second attempt tolerates other new children. After that, calls compete for one node, so they take turns.
    if (attempt > 1) await untilAborted(turn(`tree ${stepPaths[0]}`), options.signal)
    const { reads } = await readPaths(store, paths, options)
    const planOf = (each: readonly TreeStep[]) => {
      const plan = new TreePlan({ read: (path) => reads.get(path), nowMs: Math.round(world.clock.wallMs()) })
      return { plan, made: each.map((step) => plan.apply(step).path) }
    }
    // A dry run, so that a refused step throws before any lease is granted.
    planOf(steps)
    const leased = await withLeases(store, steps, reads, options)
    const { plan, made: resultPaths } = planOf(leased.steps)
    const { compare, then } = transactionOf(plan, { commutes: attempt > 0 })
    const reply = await writeTxn(store, { compare, then }, { ...options, fence }).catch(
      async (error: unknown) => {
        if (isAlthingError(error) && error.outcome === 'none') await revoke(store, leased.granted)
        throw error
      },
    )
    // A commit makes the replaced leases useless, and a failed attempt the new ones.
    await revoke(store, reply.succeeded ? leased.former : leased.granted)
    if (reply.succeeded) return resultPaths.map((path) => ({ path, revision: reply.revision }))
    // The name of a sequential node may already be taken, so the next attempt reads it too.
    paths = [...new Set([...stepPaths, ...resultPaths])]
  }
  throw retryableConflict(
    `could not change the tree nodes in ${maxAttempts} attempts because of concurrent writes`,
    { paths },
  )
}

function pathsOf(step: TreeStep): readonly string[] {
  if (step.op === 'create' && step.sequential === true) return [parentOf(step.path)]
  const leavesParentAlone = step.op === 'set' || step.op === 'setAcl' || step.op === 'check'
  return leavesParentAlone ? [step.path] : [step.path, parentOf(step.path)]
}

/** Grants the leases that `ttl` nodes need: one at creation, and a new one whenever their data is set. */
async function withLeases(
  store: Store,
  steps: readonly CommittedStep[],
  reads: ReadonlyMap<string, PathRead>,
  options: CallOptions,
): Promise<{ readonly steps: TreeStep[]; readonly granted: LeaseId[]; readonly former: LeaseId[] }> {
  const leased = { steps: [] as TreeStep[], granted: [] as LeaseId[], former: [] as LeaseId[] }
  const grant = async (ttlMs: number): Promise<LeaseId> => {
    const { lease } = await store.grantLease({ ttlMs }, options)
    leased.granted.push(lease)
    return lease
  }
  const seen = new Set<string>()
  for (const step of steps) {
    const read = seen.has(step.path) ? undefined : reads.get(step.path)
    const node = read === undefined ? undefined : nodeFrom(step.path, read)
    if (step.op !== 'check') seen.add(step.path)
    if (step.op === 'create' && step.leaseMs !== undefined) {
      leased.steps.push({ ...step, lease: await grant(step.leaseMs) })
    } else if (step.op === 'set' && node?.kind === 'ttl' && node.lease !== 0) {
      const found = (await store.leases(options, [node.lease])).find((each) => each.lease === node.lease)
      if (found === undefined) throw noNode(step.path)
      leased.former.push(node.lease)
      leased.steps.push({ ...step, lease: await grant(found.ttlMs) })
    } else leased.steps.push(step)
  }
  return leased
}

async function revoke(store: Store, leases: readonly LeaseId[]): Promise<void> {
  for (const lease of leases) await store.revokeLease(lease).catch(() => {})
}
