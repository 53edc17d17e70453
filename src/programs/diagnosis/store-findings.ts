import type { NodeStatus } from '../../cluster/node/node-status.ts'
import type { CrowdedStore } from '../../cluster/operating/operations-status.ts'
import { spaceOf, storeBounds } from '../../cluster/store/store-admission.ts'
import { type Finding, ok, problem, shownBytes, warning } from '../../server/diagnosis/finding.ts'
import { bestInformed, type MemberAnswer } from '../../server/diagnosis/member-answer.ts'

const leasesShare = 0.8

/** Checks how close a cluster's stores are to their limits: quota, leases and slow watchers. */
export function storeFindings(members: readonly MemberAnswer[]): Finding[] {
  const known = bestInformed(members)
  const watchers = members.flatMap(({ status }) => (status === undefined ? [] : watcherFinding(status)))
  return known === undefined ? watchers : [...quotaFinding(known), ...leaseFinding(known), ...watchers]
}

function quotaFinding({ operations }: NodeStatus): Finding[] {
  if (operations === undefined) return []
  const { historyBytes, ...store } = operations.store
  const compactionNote = `; compaction frees up to ${shownBytes(historyBytes)}`
  // On a full disk every store reports itself full. That has its own finding, and no quota fixes it.
  const stateByQuota = ({ bytes, quotaBytes }: typeof store) =>
    operations.disk.isLow ? { state: spaceOf(bytes, quotaBytes, undefined).state } : {}
  return [
    roomFinding({ name: undefined, ...store, ...stateByQuota(store) }, compactionNote),
    ...operations.crowded.map((each) => roomFinding({ ...each, ...stateByQuota(each) }, '')),
  ]
}

type StoreSpace = Omit<CrowdedStore, 'name' | 'state'> & {
  readonly name: string | undefined
  readonly state: 'ok' | CrowdedStore['state']
}

function roomFinding({ name, bytes, quotaBytes, state }: StoreSpace, compactionNote: string): Finding {
  const store = name === undefined ? 'the store' : `group ${name}`
  const message = `${store} uses ${shownBytes(bytes)} of its quota of ${shownBytes(quotaBytes)}`
  const group = name === undefined ? '' : ` --group ${name}`
  const about = {
    command: `althing quota ${shownBytes(2 * quotaBytes).replace(' ', '')}${group}`,
    subject: name,
  }
  if (state === 'ok') return ok('quota', message, name === undefined ? {} : { subject: name })
  if (state === 'nearly-full') {
    const advice = `delete keys that you do not need, or raise the quota${compactionNote}`
    return warning('quota', `${message}: nearly full`, advice, about)
  }
  const full = `${message}: it is full, and refuses writes that need space (no-space)`
  return problem('quota', full, `delete keys or raise the quota${compactionNote}`, about)
}

function leaseFinding({ leases }: NodeStatus): Finding[] {
  const { maxLeases } = storeBounds
  if (leases < leasesShare * maxLeases) return []
  const message = `there are ${leases} leases; the default limit is ${maxLeases}`
  return [warning('leases', message, 'let clients share leases, and revoke those that they no longer need')]
}

function watcherFinding({ id, operations, watchers }: NodeStatus): Finding[] {
  const setAside = operations?.watchers.setAside ?? 0
  if (setAside === 0) return []
  const message = `${setAside} of ${watchers} watchers of node ${id} do not read their events`
  const advice =
    'look for blocked clients. If a watcher falls behind a compaction, it receives all its watched keys again'
  return [warning('watchers', message, advice, { node: id })]
}
