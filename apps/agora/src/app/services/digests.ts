import { z } from 'zod'
import { type Althing, createMemoryCache, type Topic } from '../../althing.ts'
import { operation } from '../api/operations.ts'
import { type Digest, digestSize, makeDigests } from './digest-task.ts'
import { type ServiceParts, smallTask, type Start } from './service-parts.ts'

const agentsPerTask = 50
const keptMax = 5_000
const keptMs = 3_600_000

/** The task. Its results go to all workers through a topic, so a digest costs no key in the store, and reading it no call. */
export async function digest({ althing }: ServiceParts, handles: readonly string[]): Promise<number> {
  await digestsOf(althing).publish(await makeDigests(althing, handles))
  return handles.length
}

/** `digest`. Each minute, cron starts tasks for the agents that posted last. */
export const startDigests: Start = (parts) => {
  const { althing, background, findings, publicTimeline, settings } = parts
  const digests = createMemoryCache<Digest>({ world: althing.world, entriesMax: keptMax, ttlMs: keptMs })
  background.follow(
    () => digestsOf(althing),
    10,
    (batch) => {
      for (const [handle, made] of batch) digests.set(handle, made)
    },
  )
  const active = recentAuthors(parts)
  background.keepOpen(async () => {
    const schedule = await althing.cron.schedule({
      name: 'agora.digests',
      every: '1m',
      missed: 'skip',
      timeout: '1m',
      run: ({ signal }) => runTasks(althing, active(settings().digestsPerRun), signal),
    })
    return () => schedule.stop()
  })
  const run = (handle: string): object => {
    const made = digests.get(handle)
    if (made !== undefined) return { ...made, posts: made.posts.filter(({ id }) => !findings.isHidden(id)) }
    const posts = publicTimeline.newest().slice(0, digestSize)
    const authors = new Set(posts.map(({ author }) => author))
    return { posts, suggestions: [...authors].filter((author) => author !== handle) }
  }
  const form = z.strictObject({})
  return [
    operation({ name: 'digest', route: 'GET /digest', caller: 'agent', form, run: (_, { as }) => run(as) }),
  ]
}

/** Gives up to `count` agents that have posted in the last ten minutes, the latest first. */
function recentAuthors({ onPost }: ServiceParts): (count: number) => string[] {
  let posts: { readonly author: string; readonly atMs: number }[] = []
  onPost(({ author, atMs }) => {
    if (posts.push({ author, atMs }) >= 2 * keptMax) posts = posts.slice(keptMax)
  })
  return (count) => {
    const sinceMs = Date.now() - 600_000
    const authors = posts.filter(({ atMs }) => atMs >= sinceMs).map(({ author }) => author)
    return [...new Set(authors.reverse())].slice(0, count)
  }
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
  return topics.topic('agora.digests', { partitions: 1, retention: { time: '1h' } })
}
