import { headerOf, type JobHeader } from '../job-record.ts'
import type { QueueKeys } from '../queue-keys.ts'
import { epochMs } from '../../../testing/world/simulated-clock.ts'
import type { CommittedLog } from '../../../testing/invariants/committed-log.ts'
import { InvariantViolation } from '../../../testing/invariants/violation.ts'

interface SeenJob {
  readonly key: string
  readonly order: number
  readonly notBeforeMs: number
  /** True time; in the past where it has no delay. */
  readonly dueMs: number
}

export interface QueueRules {
  readonly keys: QueueKeys
  /** By how much a clock may be wrong. */
  readonly clockErrorMs: number
  /** Of jobs that were acknowledged when they were added: each has written `effects/ID` once. */
  readonly acknowledged: ReadonlySet<string>
  readonly effects: string
}

/**
 * What holds of a queue whose keys have one job at a time: each acknowledged job has its effect exactly once; jobs of a key start one after the other, in the order in which
 * they were added; and no job starts before its time.
 */
export function checkQueueRules(log: CommittedLog, rules: QueueRules): InvariantViolation | undefined {
  const { keys, clockErrorMs, effects } = rules
  const jobs = new Map<string, SeenJob>()
  const active = new Map<string, string>()
  const written = new Set<string>()
  const isDelivery = (key: string) => key.startsWith(keys.range('active').key)
  const violated = (message: string) => new InvariantViolation('queue-rules', message)
  for (const { change, timeMs } of log.commands) {
    const events = change?.events ?? []
    for (const event of events) {
      if (event.type !== 'delete') continue
      const [kind, id = '', last = ''] = keys.partsOf(event.key)
      if (!event.key.startsWith(keys.prefix)) continue
      if (kind === 'jobs') jobs.delete(id)
      if (kind === 'active') active.delete(last)
    }
    // A job may be added and begun at once.
    const puts = events.filter((event) => event.type === 'put')
    puts.sort((a, b) => Number(isDelivery(a.kv.key)) - Number(isDelivery(b.kv.key)))
    for (const event of puts) {
      const { key, value, createRevision, version } = event.kv
      if (key.startsWith(effects)) {
        if (version > 1) return violated(`job ${key.slice(effects.length)} had its effect ${version} times`)
        written.add(key.slice(effects.length))
      }
      if (!key.startsWith(keys.prefix)) continue
      const [kind, id = '', last = ''] = keys.partsOf(key)
      if (kind === 'jobs') {
        const { key: group = '', notBeforeMs = 0, atMs } = headerOf<JobHeader>(value)
        // A store that hung may have written it long after it was added.
        const dueMs = Math.min(notBeforeMs - epochMs, timeMs + notBeforeMs - atMs)
        jobs.set(id, { key: group, order: createRevision, notBeforeMs, dueMs })
      }
      if (kind !== 'active') continue
      const job = jobs.get(last)
      if (job === undefined) continue
      if (timeMs < job.dueMs - clockErrorMs)
        return violated(`job ${last} started ${job.dueMs - timeMs} ms early`)
      active.set(last, id)
      if (job.key === '') continue
      for (const other of active.keys())
        if (other !== last && jobs.get(other)?.key === job.key)
          return violated(`jobs ${other} and ${last} of key ${job.key} were at work together`)
      const before = [...jobs].find(
        ([, other]) => other.key === job.key && other.order < job.order && other.notBeforeMs === 0,
      )
      if (before !== undefined && job.notBeforeMs === 0)
        return violated(`job ${last} of key ${job.key} started before ${before[0]}, which was added first`)
    }
  }
  const lost = [...rules.acknowledged].find((id) => !written.has(id))
  return lost === undefined ? undefined : violated(`job ${lost} was acknowledged, and never done`)
}

/** No more than `max` deliveries begin in any stretch of `perMs`: its keys share one limit. */
export function checkRate(
  log: CommittedLog,
  keys: QueueKeys,
  max: number,
  perMs: number,
): InvariantViolation | undefined {
  const { key: active } = keys.range('active')
  const starts = log.commands.flatMap(({ change, timeMs }) =>
    (change?.events ?? [])
      .filter((event) => event.type === 'put' && event.kv.key.startsWith(active) && event.kv.version === 1)
      .map(() => timeMs),
  )
  const at = starts.findIndex((timeMs, i) => i >= max && timeMs - (starts[i - max] as number) < perMs)
  if (at < 0) return undefined
  const tookMs = (starts[at] as number) - (starts[at - max] as number)
  return new InvariantViolation('queue-rules', `${max + 1} jobs of one key began within ${tookMs} ms`)
}
