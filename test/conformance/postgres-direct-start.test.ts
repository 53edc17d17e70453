import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { openPostgresStore } from '../../src/blocks/open-outside-stores.ts'
import { openJobs } from '../../src/blocks/queues/adapters/open-jobs.ts'
import type {
  ClaimReply,
  JobChange,
  JobStep,
  JobToAdd,
  StoredJob,
} from '../../src/core/contracts/job-store.ts'
import type { Store } from '../../src/core/contracts/store.ts'
import { NodeLogger } from '../../src/world/logger.ts'
import { createNodeWorld } from '../../src/world/node-world.ts'
import { PostgresServer, postgresUnavailable } from '../engines/servers/postgres-server.ts'
import { hourMs, idsOf, Scene } from './jobs/scene.ts'

const world = createNodeWorld({ dataFolder: '.', logger: new NodeLogger('error') })
const text = '"{NULL}", \\ /\n😀'
const perKey = { concurrency: 1 }
let server: PostgresServer
let store: Store
let queues = 0

interface Case {
  readonly isDirect?: boolean
  readonly before?: (s: Scene) => Promise<unknown>
  readonly job?: Partial<JobToAdd>
  /** Also removes the job `held`. */
  readonly end?: Partial<JobChange>
  readonly expectedRevision?: number
}

const delayHeld = (s: Scene) => s.change({ id: 'held', state: 'delayed', delayMs: hourMs })
const cases: Record<string, Case> = {
  'an idle queue': { isDirect: true },
  'a removal': { isDirect: true, end: { event: text } },
  'a removal under a stale delivery': { isDirect: true, end: { ifDelivery: 1 } },
  'a removal of another version': { isDirect: true, end: { ifVersion: 0 } },
  'a delayed job': { isDirect: true, before: delayHeld },
  'a completion': { end: { state: 'completed' } },
  'a failed comparison': { expectedRevision: 1, end: {} },
  'a taken id': { job: { id: 'held' } },
  'a priority': { job: { priority: 1 } },
  'a busy key': { job: { key: 'busy' } },
  'a key that the call frees': { job: { key: 'busy' }, end: {} },
  'a key that awaits a retry': { job: { key: 'busy' }, before: delayHeld },
  'a waiting job': { before: (s) => s.add('early') },
  'a waiting job with a key': { before: (s) => s.add({ id: 'early', key: 'other' }) },
  'a due job': { before: (s) => s.add({ id: 'due', state: 'delayed', atMs: 1 }) },
  'a pause': { before: (s) => s.configure({ isPaused: true }) },
  'a hold': { before: (s) => s.configure({ holdMs: hourMs }) },
  'a concurrency limit': { before: (s) => s.configure({ limits: { perKey, concurrency: 1 } }) },
  'a rate limit': { before: (s) => s.configure({ limits: { perKey: { rate: { max: 1, perMs: hourMs } } } }) },
}

function stepsOf(s: Scene, held: StoredJob, { job, end, expectedRevision = 0 }: Case): JobStep[] {
  const removal = s.changing({ id: held.id, ifDelivery: held.delivery, state: 'removed', ...end })
  const txn = {
    compare: [{ target: 'modRevision', key: s.queue, op: '=', value: expectedRevision }],
    then: [{ op: 'put', key: s.queue, value: Buffer.from(text) }],
  } as const
  return [
    ...(end === undefined ? [] : [{ commands: [removal] }]),
    { commands: [s.adding({ id: 'new', key: 'free', body: text, ...job })], txn },
    { commands: [{ queue: s.queue, type: 'claim', worker: 'w', most: 5 }] },
  ]
}

async function outcomeOf(given: Case, isOneCall: boolean): Promise<unknown> {
  const s = new Scene(store, openJobs(store, world), `queue-${++queues}`)
  await s.configure({ limits: { perKey } })
  await s.add({ id: 'held', key: 'busy' })
  const steps = stepsOf(s, await s.claimOne(), given)
  await given.before?.(s)
  const following = await s.follow()
  const outcomes = []
  for (const call of isOneCall ? [steps] : steps.map((step) => [step]))
    outcomes.push(...(await s.jobs.run(call)))
  const replies = outcomes.map((each) => each.refused ?? each.replies[0])
  const { jobs } = replies.at(-1) as ClaimReply
  expect(jobs).toMatchObject(await s.jobs.get(s.queue, idsOf(jobs)))
  // Only a job that never waited still has the version of its insert.
  expect(jobs.some(({ version, order }) => version === order)).toBe(isOneCall && given.isDirect === true)
  const { kvs, revision } = await store.range({ key: s.queue })
  for (const { delivery } of jobs) expect(delivery).toBeGreaterThan(revision)
  const { counts, totals } = await s.status()
  const seen = [replies, kvs.map((kv) => revision - kv.modRevision), counts, totals, await s.listed('active')]
  await s.add({ id: 'behind', key: 'free' }, { id: 'beside', key: 'last' })
  const json = JSON.stringify([seen, await s.claimed(), await following.end()])
  const varying = /^(version|order|atMs|delivery|fence|retryAfterMs|position)$/
  return JSON.parse(json, (field, value: unknown) => (varying.test(field) ? typeof value : value))
}

describe.skipIf(postgresUnavailable() !== undefined)(
  'one call that adds and claims a job on PostgreSQL',
  () => {
    beforeAll(async () => {
      server = await PostgresServer.start()
      store = await openPostgresStore(world, { url: server.url, timeoutMs: 60_000 })
    })
    afterAll(async () => {
      await store.close()
      await server.stop()
    })

    test.each(Object.entries(cases))('acts like separate calls, given %s', async (_, given) => {
      expect(await outcomeOf(given, true)).toEqual(await outcomeOf(given, false))
    })
  },
)
