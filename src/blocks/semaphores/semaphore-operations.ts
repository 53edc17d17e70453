import { z } from 'zod'
import { forcedBy, name, party, releaseOrder } from '../locks/lock-operations.ts'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { limitMax, SemaphoreOverview } from './semaphore-overview.ts'
import type {
  ForcedPermitRelease,
  LimitChange,
  PermitParty,
  SemaphoreExplanation,
} from './semaphore-types.ts'

export const about = 'show the permits of each semaphore: who holds them, and who waits'
export const tag = 'coordination'

const permitParty = z
  .object({ ...party, permits: whole })
  .meta({ id: 'PermitParty' }) satisfies Describes<PermitParty>

/** `limit` and `limitSetBy` are left out of the JSON where they are not known. */
const semaphore = z
  .object({
    name: z.string(),
    limit: whole.optional().describe("in force now: an operator's, else what the first in line says"),
    limitSetBy: z.string().optional().describe('there where an operator has set it'),
    taken: whole.describe('permits that are held; more than the limit only after it was lowered'),
    holders: z.array(permitParty).describe('in the order of their coming'),
    waiters: z.array(permitParty).describe('in the order in which they will get theirs'),
    revision: whole,
  })
  .meta({ id: 'Semaphore' }) satisfies Describes<
  Omit<SemaphoreExplanation, 'limit' | 'limitSetBy'> & {
    limit?: number | undefined
    limitSetBy?: string | undefined
  }
>

const limitChange = z.object({
  name: z.string(),
  limit: whole.optional().describe('absent: the limit of an operator was taken back'),
  formerLimit: whole.optional().describe('which an operator had set before'),
  by: z.string(),
  reason: z.string(),
  atMs: z.number(),
}) satisfies Describes<LimitChange>

const forcedRelease = z.object({ ...forcedBy, holder: permitParty }) satisfies Describes<ForcedPermitRelease>

const { read, change } = operationsOn(({ store, world }) => new SemaphoreOverview(store, world))

export const operations = {
  list: read({
    id: 'listSemaphores',
    summary: 'Every semaphore that is held or waited for, or whose limit an operator has set',
    answer: z.array(semaphore),
    run: (semaphores, _, call) => semaphores.list(call),
  }),
  explain: read({
    http: 'GET /semaphores/{name}',
    id: 'explainSemaphore',
    summary: 'How many permits of a semaphore are out, who holds them and who waits',
    input: { name },
    answer: semaphore,
    run: (semaphores, { name }, call) => semaphores.explain(name, call),
  }),
  release: change({
    http: 'DELETE /semaphores/{name}',
    id: 'forceReleasePermits',
    summary:
      'Takes the permits of one holder; the store refuses its token from then on, and keeps a record for 30 days',
    input: releaseOrder,
    answer: forcedRelease,
    run: (semaphores, { name, ...order }) => semaphores.forceRelease(name, order),
  }),
  limit: change({
    http: 'PUT /semaphores/{name}/limit',
    id: 'setSemaphoreLimit',
    summary: 'Sets the limit for all, whatever their programs say; the store keeps a record for 30 days',
    input: {
      name,
      by: releaseOrder.by,
      reason: releaseOrder.reason,
      limit: wholeFrom(1, limitMax).nullable().describe('null: takes it back'),
    },
    answer: limitChange,
    run: (semaphores, { name, limit, ...order }) => semaphores.setLimit(name, limit, order),
  }),
}
