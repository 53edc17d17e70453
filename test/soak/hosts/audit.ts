import type { WriteKind } from './workload.ts'

export type Event = Readonly<Record<string, unknown>>

/** Compares what callers were told with what is stored. Each list holds the ids that broke a guarantee. */
export function auditWrites(kind: WriteKind, events: readonly Event[]) {
  const idsWith = (outcome: string): unknown[] =>
    events.filter((each) => each['kind'] === kind && each['outcome'] === outcome).map(({ id }) => id)
  const [acknowledged, unknown] = [idsWith('ok'), idsWith('unknown')]
  const copies = new Map<unknown, number>()
  for (const { stored, id } of events) if (stored === kind) copies.set(id, (copies.get(id) ?? 0) + 1)
  const allowed = new Set([...acknowledged, ...unknown])
  return {
    counts: { acknowledged: acknowledged.length, unknown: unknown.length, refused: idsWith('none').length },
    broken: {
      lost: acknowledged.filter((id) => !copies.has(id)),
      'applied twice': [...copies].filter(([, count]) => count > 1).map(([id]) => id),
      'applied though refused': [...copies.keys()].filter((id) => !allowed.has(id)),
    },
  }
}

/** Acknowledged messages that the consumer group has not received. */
export function unconsumed(events: readonly Event[]): unknown[] {
  const consumed = new Set(events.map((each) => each['consumed']))
  return events
    .filter(({ kind, outcome, id }) => kind === 'message' && outcome === 'ok' && !consumed.has(id))
    .map(({ id }) => id)
}
