import { z } from 'zod'
import { textLines } from '../../core/base/text-lines.ts'
import { formatReleases, holderFacts, party as partyText } from '../locks/format-locks.ts'
import { forcedBy, name, party, releaseOrder } from '../locks/lock-operations.ts'
import { type Describes, operationsOn, type Sent } from '../../core/block/operation.ts'
import { namedObject, optional, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { maxLimit, SemaphoreOverview } from './semaphore-overview.ts'
import type {
  ForcedPermitRelease,
  LimitChange,
  PermitParty,
  SemaphoreExplanation,
} from './semaphore-types.ts'
import { formatAge } from '../../core/base/duration.ts'

export const about = 'show the permits of each semaphore: who holds them, and who waits'
export const tag = 'coordination'

const permitParty = namedObject('PermitParty', { ...party, permits: whole }) satisfies Describes<PermitParty>

/** `limit` and `limitSetBy` are left out of the JSON where they are not known. */
const semaphore = namedObject('Semaphore', {
  name: z.string(),
  limit: optional.whole('the total number of permits, as set by an operator or else by the first caller'),
  limitSetBy: optional.string('the operator who set the limit, if any'),
  taken: whole.describe('permits that are held; more than the limit only after it was lowered'),
  holders: z.array(permitParty).describe('the holders, in arrival order'),
  waiters: z.array(permitParty).describe('the waiters, in the order in which they will be served'),
  revision: whole,
}) satisfies Describes<
  Omit<SemaphoreExplanation, 'limit' | 'limitSetBy'> & {
    limit?: number | undefined
    limitSetBy?: string | undefined
  }
>

const limitChange = z.object({
  name: z.string(),
  limit: optional.whole('the new limit; absent if the override was removed'),
  formerLimit: optional.whole('the limit that an operator had set before this change, if any'),
  by: z.string(),
  reason: z.string(),
  atMs: z.number(),
}) satisfies Describes<LimitChange>

const forcedRelease = z.object({ ...forcedBy, holder: permitParty }) satisfies Describes<ForcedPermitRelease>

const { read, change } = operationsOn(({ store, world }) => new SemaphoreOverview(store, world))

export const operations = {
  list: read({
    id: 'listSemaphores',
    summary: 'List every semaphore that has a holder, a waiter, or a limit set by an operator',
    answer: z.array(semaphore),
    show: (found, _, nowMs) => formatSemaphores(found, nowMs),
    run: (semaphores, _, call) => semaphores.list(call),
  }),
  explain: read({
    http: 'GET /semaphores/{name}',
    id: 'explainSemaphore',
    summary: "Show a semaphore's permits in use, its holders and its waiters",
    input: { name },
    answer: semaphore,
    run: (semaphores, { name }, call) => semaphores.explain(name, call),
  }),
  releases: read({
    id: 'listSemaphoreReleases',
    summary: 'List the forced releases of a semaphore in the last 30 days',
    input: { name },
    answer: z.array(forcedRelease),
    show: formatReleases,
    run: (semaphores, { name }) => semaphores.forcedReleases(name),
  }),
  release: change({
    http: 'DELETE /semaphores/{name}',
    id: 'forceReleasePermits',
    summary:
      "Force the release of one holder's permits. Its fencing token becomes stale, and an audit record is kept for 30 days",
    input: releaseOrder,
    answer: forcedRelease,
    show: (record) => formatReleases([record]),
    run: (semaphores, { name, ...order }) => semaphores.forceRelease(name, order),
  }),
  limit: change({
    http: 'PUT /semaphores/{name}/limit',
    id: 'setSemaphoreLimit',
    summary: 'Override the limit for all processes; an audit record is kept for 30 days',
    input: {
      name,
      by: releaseOrder.by,
      reason: releaseOrder.reason,
      limit: wholeFrom(1, maxLimit).nullable().describe('the new limit, or null to remove the override'),
    },
    answer: limitChange,
    run: (semaphores, { name, limit, ...order }) => semaphores.setLimit(name, limit, order),
  }),
}

type Shown = Sent<z.output<typeof semaphore>>

/** The output of `althing semaphores`: each semaphore with its limit, holders and waiters. */
function formatSemaphores(found: readonly Shown[], nowMs: number): string {
  if (found.length === 0) return 'no semaphore is in use\n'
  return textLines(found.flatMap((each) => linesOfSemaphore(each, nowMs)))
}

function linesOfSemaphore(shown: Shown, nowMs: number): string[] {
  const { name, limit, limitSetBy, taken, holders, waiters } = shown
  const by = limitSetBy === undefined ? '' : `, set by ${limitSetBy}`
  const head = `${name}: ${taken} of ${limit ?? '?'} permits in use${by}`
  const held = holders.map(
    (each) => `  holds ${each.permits}: ${partyText(each)}, ${holderFacts(each, nowMs).join(', ')}`,
  )
  const waiting = waiters.map(
    (each, i) =>
      `  ${i + 1}. waits for ${each.permits}: ${partyText(each)}, for ${formatAge(each.queuedAtMs, nowMs)}`,
  )
  return [head, ...held, ...waiting]
}
