import { z } from 'zod'
import { type Althing, createMemoryCache, type Topic } from '../../althing.ts'
import { operation } from '../api/operations.ts'
import { type Digest, digestSize, makeDigests } from './digest-task.ts'
import { type ServiceParts, smallTask, type Start } from './service-parts.ts'

const agentsPerTask = 50
const maxKept = 5_000
const keptMs = 3_600_000

/** The task. Its results go to all workers through a topic, so a digest costs no key in the store, and reading it no call. */
export async function digest({ althing, agents }: ServiceParts, handles: readonly string[]): Promise<number> {
  await digestsOf(althing).publish(await makeDigests(althing, agents, handles))
  return handles.length
}

/** `digest`. Each minute, cron starts tasks for the agents that posted last. */
export const startDigests: Start = (parts) => {
  const { althing, background, findings, relays, settings } = parts
  const digests = createMemoryCache<Digest>({ world: althing.world, maxEntries: maxKept, ttl: keptMs })
  background.follow(
    () => digestsOf(althing),
    10,
    (batch) => {
      for (const [handle, made] of batch) digests.set(handle, made)
    },
  )
  background.keepOpen(async () => {
    const schedule = await althing.cron.schedule({
      name: 'agora.digests',
      every: '1m',
      missed: 'skip',
      timeout: '1m',
      run: async ({ signal }) =>
        await runTasks(althing, await relays.recentAuthors(settings().digestsPerRun), signal),
    })
    return () => schedule.stop()
  })
  const run = (handle: string): object => {
    const made = digests.get(handle)
    if (made !== undefined) return { ...made, posts: made.posts.filter(({ id }) => !findings.isHidden(id)) }
    return relays.newest(undefined, digestSize).then((posts) => {
      const authors = new Set(posts.map(({ author }) => author))
      return { posts, suggestions: [...authors].filter((author) => author !== handle) }
    })
  }
  const form = z.strictObject({})
  return [
    operation({ name: 'digest', route: 'GET /digest', caller: 'agent', form, run: (_, { as }) => run(as) }),
  ]
}

/** One task after the other: digests can wait, and requests cannot. */
async function runTasks(
  { compute }: Althing,
  handles: readonly string[],
  signal: AbortSignal,
): Promise<number> {
  const options = { ...smallTask, tenant: 'digests', keepFor: '1m', signal } as const
  for (let at = 0; at < handles.length; at += agentsPerTask)
    await compute.run('agora.digest', handles.slice(at, at + agentsPerTask), options)
  return handles.length
}

function digestsOf({ topics }: Althing): Topic<[handle: string, digest: Digest][]> {
  return topics.open('agora.digests', { partitions: 1, retention: { time: '1h' } })
}
