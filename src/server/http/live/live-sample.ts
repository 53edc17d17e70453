import { z } from 'zod'
import { whole } from '../../../core/block/operation-fields.ts'
import type { Sent } from '../../../core/block/operation.ts'

const figure = z.number().optional()

export const figures = z
  .object({
    atMs: whole.describe('when the sample was taken, in milliseconds since the Unix epoch'),
    entries: figure.describe('total number of committed log entries'),
    changes: figure.describe('total number of store revisions'),
    reads: figure.describe('total number of reads'),
    writes: figure.describe('total number of writes'),
    requests: figure.describe('total number of requests that the gateways answered'),
    errors: figure.describe('total number of gateway requests that failed'),
    diskMs: figure.describe(
      '99th percentile of durable write latency on the slowest member, in milliseconds',
    ),
    loopMs: figure.describe('99th percentile of event loop delay on the slowest member, in milliseconds'),
    leaderChanges: figure.describe('leader changes in the last hour'),
  })
  .meta({ id: 'Figures' })

/** What the console draws, of one moment and over the whole cluster. Absent: not known then. */
export type Figures = Sent<z.output<typeof figures>>

/** `undefined` when some part of it is not known: a sum that lacks a part is not the sum. */
export function sum(values: readonly (number | undefined)[]): number | undefined {
  if (values.length === 0 || values.includes(undefined)) return undefined
  return values.reduce<number>((total, value) => total + (value ?? 0), 0)
}
