import { formatDurationMs } from '../../core/base/duration.ts'
import type { NodeStatus } from '../../cluster/node/node-status.ts'
import {
  type Examination,
  type Finding,
  ok,
  problem,
  shownBytes,
  shownMs,
  warning,
} from '../../server/diagnosis/finding.ts'
import type { MemberAnswer } from '../../server/diagnosis/member-answer.ts'

/** A greater skew makes the times in locks, logs and traces misleading. No decision of Althing depends on it. */
const maxClockSkewMs = 500
const loopDelayMsWarning = 50
const loopDelayMsProblem = 500
const diskSyncMsWarning = 10
const diskSyncMsProblem = 100
const heapShareWarning = 0.85
/** Room for a snapshot and some log segments of a medium store. */
const freeBytesWarning = 1024 ** 3

const memberChecks = [diskFindings, loopFinding, heapFinding, spaceFinding, leadershipFinding]

/** Checks the members' machines for `althing doctor`: clocks, disks, event loops and heaps. */
export function machineFindings({ members, disk }: Examination): Finding[] {
  const localDisk =
    disk === undefined ? [] : [latencyFinding(`disk of ${disk.folder}, measured now`, disk.p99Ms, disk.p50Ms)]
  const perMember = members
    .flatMap(({ status }) => status ?? [])
    .flatMap((status) => memberChecks.flatMap((check) => check(status)))
  return [...clockFindings(members), ...localDisk, ...perMember]
}

function clockFindings(members: readonly MemberAnswer[]): Finding[] {
  const measured = members.flatMap(({ id, clockAheadMs, roundTripMs = 0 }) =>
    clockAheadMs === undefined ? [] : [{ id, clockAheadMs, boundMs: roundTripMs / 2 }],
  )
  const sorted = measured.sort((a, b) => a.clockAheadMs - b.clockAheadMs)
  const slow = sorted[0]
  const fast = sorted.at(-1)
  if (slow === undefined || fast === undefined || slow === fast) return []
  const skewMs = fast.clockAheadMs - slow.clockAheadMs
  // Each clock was read at some instant between the request and its reply.
  const boundMs = slow.boundMs + fast.boundMs
  const bound = shownMs(boundMs)
  if (skewMs - boundMs <= maxClockSkewMs)
    return [
      ok('clock', `the clocks agree to within ${formatDurationMs(skewMs)} (measurement accuracy: ${bound})`),
    ]
  const message = `the clock of node ${fast.id} is ${formatDurationMs(skewMs)} ahead of that of node ${slow.id} (measurement accuracy: ${bound})`
  const advice =
    'run NTP or chrony on every machine. Until then, the timestamps shown for locks, logs and traces are inaccurate, but locks and leases still work correctly'
  return [warning('clock', message, advice)]
}

function loopFinding({ id, vitals }: NodeStatus): Finding[] {
  const delay = vitals?.loopDelay
  if (delay === undefined) return []
  const message = `event loop of node ${id}: delay p99 ${shownMs(delay.p99Ms)}, longest ${shownMs(delay.maxMs)}`
  const p99Ms = vitals?.sustainedP99Ms?.loop ?? delay.p99Ms
  const isHealthy = p99Ms < loopDelayMsWarning && delay.maxMs < loopDelayMsProblem
  if (isHealthy) return [ok('event-loop', message, { node: id })]
  const advice =
    'give the machine more CPU, or move other work off it. A loop that is blocked for the election timeout causes an election'
  return [
    (delay.maxMs >= loopDelayMsProblem ? problem : warning)('event-loop', message, advice, { node: id }),
  ]
}

function diskFindings({ id, vitals }: NodeStatus): Finding[] {
  if (vitals?.diskSyncP99Ms === undefined) return []
  const { diskSyncP99Ms, diskSyncP50Ms, diskWaitP99Ms } = vitals
  const name = `disk of node ${id}`
  // The wait excludes time in which the process could not run, so it is preferred. It is 0 without enough samples.
  if (diskWaitP99Ms === undefined) return [latencyFinding(name, diskSyncP99Ms, diskSyncP50Ms, id)]
  if (diskWaitP99Ms === 0)
    return [ok('disk', `${name}: too few recent writes, or too busy a machine, to measure`, { node: id })]
  const finding = latencyFinding(name, diskWaitP99Ms, undefined, id)
  const isBrief =
    finding.severity === 'warning' && (vitals.sustainedP99Ms?.disk ?? diskWaitP99Ms) < diskSyncMsWarning
  return [
    isBrief
      ? ok('disk', `${finding.message}, which is slow, but has lasted less than three minutes`, { node: id })
      : finding,
  ]
}

function heapFinding({ id, vitals }: NodeStatus): Finding[] {
  const heap = vitals?.heap
  if (heap === undefined || heap.usedBytes < heapShareWarning * heap.limitBytes) return []
  const message = `node ${id} uses ${shownBytes(heap.usedBytes)} of its heap limit of ${shownBytes(heap.limitBytes)}`
  const advice = `the node crashes at the limit. Restart it with NODE_OPTIONS=--max-old-space-size=${Math.round((2 * heap.limitBytes) / 1024 ** 2)}, on a machine with enough memory`
  return [warning('heap', message, advice, { node: id })]
}

function latencyFinding(name: string, p99Ms: number, p50Ms?: number, node?: number): Finding {
  const median = p50Ms === undefined ? '' : `median ${shownMs(p50Ms)}, `
  const message = `${name}: a durable write takes ${median}p99 ${shownMs(p99Ms)}`
  const about = node === undefined ? { subject: name } : { node }
  if (p99Ms < diskSyncMsWarning) return ok('disk', message, about)
  const advice = 'every write waits for this disk: use a local SSD that nothing else writes to'
  return (p99Ms >= diskSyncMsProblem ? problem : warning)('disk', message, advice, about)
}

function spaceFinding({ id, operations }: NodeStatus): Finding[] {
  if (operations === undefined) return []
  const { freeBytes, isLow } = operations.disk
  const left = freeBytes === undefined ? '' : `: ${shownBytes(freeBytes)} are free`
  if (isLow) {
    const message = `the disk of node ${id} is almost full${left}. The node does not lead, and refuses writes that need space`
    const advice = 'free space on it now: the node stops if its log cannot grow'
    return [problem('disk-space', message, advice, { node: id })]
  }
  if (freeBytes === undefined) return []
  if (freeBytes >= freeBytesWarning) return [ok('disk-space', `disk of node ${id}${left}`, { node: id })]
  const message = `the disk of node ${id} is filling up${left}`
  const advice = 'free disk space: the node needs room for its log and two snapshots'
  return [warning('disk-space', message, advice, { node: id })]
}

function leadershipFinding({ id, operations }: NodeStatus): Finding[] {
  if (operations === undefined || operations.isEligible || operations.disk.isLow) return []
  if (operations.hindrances.includes('draining')) {
    const advice = 'stop the node, or cancel the drain'
    const command = `althing drain ${id} --undo`
    return [
      warning('leadership', `node ${id} is draining: it cannot become leader`, advice, { node: id, command }),
    ]
  }
  const message = `node ${id} has given up leadership: a write to its disk took longer than an election timeout`
  const advice =
    'a slow disk or a stalled process causes this: see the disk and event-loop findings for this node'
  return [warning('leadership', message, advice, { node: id })]
}
