import { z } from 'zod'
import { type Describes, operationsOn } from '../../core/block/operation.ts'
import { namedObject, text, whole, wholeFrom } from '../../core/block/operation-fields.ts'
import { formatLocks, formatReleases } from './format-locks.ts'
import { LockOverview } from './lock-overview.ts'
import type { ForcedLockRelease, LockExplanation, LockParty } from './lock-types.ts'

export const about = 'show who holds each lock, since when, and who waits'
export const tag = 'coordination'

/** The schema of the name of a lock or semaphore. */
export const name = z
  .string()
  .min(1)
  .describe('name of the lock or semaphore, URL-encoded when used in a path')

/** The input of a forced release. */
export const releaseOrder = {
  name,
  by: z.string().min(1).describe('your name, for the audit record'),
  reason: z.string().min(1),
  token: wholeFrom(0)
    .optional()
    .describe(
      'release only the holder with this token, or fail with `conflict`; required if there are several',
    ),
}

/** The fields of a forced release's record, except for the holder. */
export const forcedBy = {
  name: z.string(),
  token: whole,
  by: z.string(),
  reason: z.string(),
  atMs: z.number(),
}

/** The fields of a holder or waiter. */
export const party = {
  token: whole.describe('fencing token'),
  owner: z.string().optional(),
  note: z.string().optional(),
  traceId: z.string().optional(),
  ttlMs: z.number(),
  lease: whole,
  queuedAtMs: z.number(),
  heldSinceMs: z.number().optional(),
  sinceRenewalMs: z.number().optional(),
  endsInMs: z.number().optional(),
}

const lockParty = namedObject('LockParty', {
  ...party,
  mode: z.enum(['write', 'read']),
}) satisfies Describes<LockParty>

/** `holder`, the first of the holders, is left out of the JSON when nobody holds the lock. */
const lock = namedObject('Lock', {
  name: z.string(),
  holder: lockParty.optional(),
  holders: z.array(lockParty).describe('the current holders: one writer, or any number of readers'),
  waiters: z.array(lockParty).describe('the waiters, in the order in which they will be served'),
  revision: whole,
}) satisfies Describes<Omit<LockExplanation, 'holder'> & { holder?: LockParty | undefined }>

const forcedRelease = z.object({ ...forcedBy, holder: lockParty }) satisfies Describes<ForcedLockRelease>

const { read, change } = operationsOn(({ store, world }) => new LockOverview(store, world))

export const operations = {
  list: read({
    id: 'listLocks',
    summary: 'List every lock that has a holder or a waiter',
    answer: z.array(lock),
    show: (found, _, nowMs) => formatLocks(found, nowMs),
    run: (locks, _, call) => locks.list(call),
  }),
  find: read({
    http: 'GET /lock-names',
    id: 'findLocks',
    summary: 'List the held locks whose name starts with a prefix',
    input: {
      prefix: text(256).describe('the name of a lock, or its start'),
      limit: wholeFrom(1, 1_000).default(20).describe('the maximum number of results'),
    },
    answer: z.array(z.string()),
    run: (locks, { prefix, limit }, call) => locks.names(prefix, limit, call),
  }),
  explain: read({
    http: 'GET /locks/{name}',
    id: 'explainLock',
    summary: 'Show the holders and waiters of a lock',
    input: { name },
    answer: lock,
    run: (locks, { name }, call) => locks.explain(name, call),
  }),
  releases: read({
    id: 'listLockReleases',
    summary: 'List the forced releases of a lock in the last 30 days',
    input: { name },
    answer: z.array(forcedRelease),
    show: formatReleases,
    run: (locks, { name }) => locks.forcedReleases(name),
  }),
  release: change({
    http: 'DELETE /locks/{name}',
    id: 'forceReleaseLock',
    summary:
      "Force the release of a lock. The holder's fencing token becomes stale, and an audit record is kept for 30 days",
    input: releaseOrder,
    answer: forcedRelease,
    show: (record) => formatReleases([record]),
    run: (locks, { name, ...order }) => locks.forceRelease(name, order),
  }),
}
