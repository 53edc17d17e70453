import type { InstanceDescription, StageTotals } from '../stream-types.ts'

/** A stage's metrics: the sums over its instances, their highest `busy`, and their lowest watermark. */
export function totalsOf(instances: readonly InstanceDescription[]): StageTotals {
  const all = (field: keyof StageTotals): number[] => instances.map((each) => each[field] ?? 0)
  const sum = (field: keyof StageTotals): number => all(field).reduce((total, value) => total + value, 0)
  return {
    eventsIn: sum('eventsIn'),
    eventsOut: sum('eventsOut'),
    eventsLate: sum('eventsLate'),
    eventsBad: sum('eventsBad'),
    eventsDropped: sum('eventsDropped'),
    eventsPerSecond: sum('eventsPerSecond'),
    busy: Math.max(...all('busy')),
    watermarkMs: Math.min(...all('watermarkMs')) || undefined,
    lag: sum('lag'),
    backlogBytes: sum('backlogBytes'),
    stateBytes: sum('stateBytes'),
  }
}
