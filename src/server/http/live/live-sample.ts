import { z } from 'zod'
import { whole } from '../../../core/block/operation-fields.ts'
import type { Sent } from '../../../core/block/operation.ts'

const metric = z.number().optional()

export const liveSample = z
  .object({
    atMs: whole.describe('when the sample was taken, in milliseconds since the Unix epoch'),
    entries: metric.describe('total number of committed log entries'),
    changes: metric.describe('total number of store revisions'),
    reads: metric.describe('total number of reads'),
    writes: metric.describe('total number of writes'),
    requests: metric.describe('total number of requests that the gateways answered'),
    errors: metric.describe('total number of gateway requests that failed'),
    diskMs: metric.describe(
      '99th percentile of durable write latency on the slowest member, in milliseconds',
    ),
    loopMs: metric.describe('99th percentile of event loop delay on the slowest member, in milliseconds'),
    leaderChanges: metric.describe('leader changes in the last hour'),
  })
  .meta({ id: 'Figures' })

/** One sample of the whole cluster's metrics, for the console's charts. A metric that was unknown is absent. */
export type LiveSample = Sent<z.output<typeof liveSample>>

/** Adds the values. Returns `undefined` if there are none, or if any is unknown. */
export function sum(values: readonly (number | undefined)[]): number | undefined {
  if (values.length === 0 || values.includes(undefined)) return undefined
  return values.reduce<number>((total, value) => total + (value ?? 0), 0)
}
