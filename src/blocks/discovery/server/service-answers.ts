import { z } from 'zod'
import { instance } from '../service-operations.ts'
import { whole } from '../../../core/block/operation-fields.ts'

export const service = z.object({ name: z.string(), instances: z.array(instance) }).meta({ id: 'Service' })

export const knownService = service
  .extend({
    revision: whole,
    stale: z
      .boolean()
      .describe('the node has no quorum, or has not heard from it: this is the last that it knew'),
    ageMs: z
      .number()
      .describe('since the node heard from the cluster last; 0 when the answer is of the cluster'),
  })
  .meta({ id: 'KnownService' })
