// What is stuck in a topic. Pure.
import type { GroupReport, TopicReport } from '../../api/types.ts'

export interface Trouble {
  readonly kind: 'silent' | 'held' | 'stopped' | 'unowned' | 'behind' | 'missed'
  readonly partitions: readonly number[]
  readonly group?: string
  readonly sinceMs?: number | undefined
  readonly lag?: number
  readonly offset?: number
  readonly producer?: string
}

/** A group whose oldest unread message is younger is only busy. */
const behindMs = 60_000

/** Causes come before their effects. */
export function troublesOf({ partitions, groups }: TopicReport, nowMs: number): Trouble[] {
  const silent = partitions.filter(({ problem }) => problem !== undefined)
  return [
    ...(silent.length === 0 ? [] : [{ kind: 'silent', partitions: numbersOf(silent) } as const]),
    ...partitions.flatMap(({ partition, heldUp }): Trouble[] =>
      heldUp === undefined
        ? []
        : [{ kind: 'held', partitions: [partition], ...heldUp, producer: heldUp.program ?? heldUp.producer }],
    ),
    ...groups.flatMap((group) => [...waiting(group, nowMs), ...missed(group)]),
  ]
}

function waiting(group: GroupReport, nowMs: number): Trouble[] {
  const { name, members, partitions, lag, unreadSinceMs: sinceMs } = group
  const oldest = numbersOf(partitions.filter(({ unreadSinceMs }) => unreadSinceMs === sinceMs).slice(0, 1))
  const late = { group: name, partitions: oldest, lag, sinceMs }
  if (members.length === 0) return sinceMs === undefined ? [] : [{ kind: 'stopped', ...late }]
  const unowned = numbersOf(partitions.filter(({ owner }) => owner === undefined))
  if (unowned.length > 0) return [{ kind: 'unowned', group: name, partitions: unowned }]
  return sinceMs !== undefined && nowMs - sinceMs >= behindMs ? [{ kind: 'behind', ...late }] : []
}

function missed({ name, partitions }: GroupReport): Trouble[] {
  const lag = partitions.reduce((sum, each) => sum + (each.missed ?? 0), 0)
  return lag === 0 ? [] : [{ kind: 'missed', group: name, partitions: [], lag }]
}

function numbersOf(partitions: readonly { readonly partition: number }[]): number[] {
  return partitions.map(({ partition }) => partition)
}
