import { setTimeout as wait } from 'node:timers/promises'
import { z } from 'zod'
import type { Queue } from '../../althing.ts'
import { operation } from '../api/operations.ts'
import { postsOf } from '../relays/post-feed.ts'
import { decodeRecord, encodeRecord, type Post, splitPostId } from '../agents/records.ts'
import type { Notification } from '../agents/mailbox.ts'
import { atFirstUse, type ServiceParts, type Start } from './service-parts.ts'

type Delivery = readonly [to: string, notification: Notification]

/** The offset of the first post that no job covers yet. */
const cursorKey = '/agora/notified'
const everyMs = 1_000
const mentionsMax = 5
const postsPerJobMax = 5_000
const deliveriesPerJobMax = 500
const mention = /(?<![\p{L}\p{N}_/@.-])@([a-z0-9][a-z0-9_-]{1,31})(?![\p{L}\p{N}_-])/giu

/** Who hears of a post: the author that it replies to, and the first five that it mentions. Each hears once, and its own author never. */
export function deliveriesOf({ id, author, text, atMs, replyTo }: Post): Delivery[] {
  const kinds = new Map<string, Notification['kind']>()
  if (text.includes('@'))
    for (const [, handle = ''] of text.matchAll(mention))
      if (kinds.size < mentionsMax) kinds.set(handle.toLowerCase(), 'mention')
  if (replyTo !== undefined) kinds.set(splitPostId(replyTo).author, 'reply')
  kinds.delete(author)
  return [...kinds].map(([to, kind]) => [to, { kind, id, from: author, post: id, atMs }])
}

/** `notifications`. The worker with the lock turns each second's posts into one job, and any worker delivers it. */
export const startNotifications: Start = (parts) => {
  const { althing, agents, background } = parts
  const queue = atFirstUse(() =>
    althing.queues.open<Delivery[]>('agora.notifications', { attempts: 10, maxJobs: 1_000 }),
  )
  background.repeat(async (signal) => {
    const jobs = queue()
    // Not `locks.with`: all that it ever does would be one endless trace.
    const lock = await althing.locks.acquire('agora.notifications', { ttl: '5s', waitTimeout: '1d', signal })
    try {
      while (!lock.lost.aborted)
        if (await addJob(parts, jobs, signal)) await wait(everyMs, undefined, { signal })
    } finally {
      await lock.release()
    }
  })
  background.keepOpen(async () => {
    const worker = queue().process(async ({ data }) => {
      const byAgent = new Map<string, Notification[]>()
      for (const [to, notification] of data) byAgent.set(to, [...(byAgent.get(to) ?? []), notification])
      await Promise.all([...byAgent].map(([to, news]) => agents.mailbox(to, 'notify', news)))
    })
    return () => worker.close()
  })
  return [
    operation({
      name: 'notifications',
      route: 'GET /notifications',
      caller: 'agent',
      form: z.strictObject({}),
      run: async (_, { as }) => ({ notifications: await agents.mailbox(as, 'notifications') }),
    }),
  ]
}

/** Job and cursor are one transaction, so each post is in one job, even if two believe that they have the lock. True: no post is left. */
async function addJob(
  { althing, totals }: ServiceParts,
  queue: Queue<Delivery[]>,
  signal: AbortSignal,
): Promise<boolean> {
  const [cursor] = (await althing.raw.range({ key: cursorKey }, { signal })).kvs
  let { offset } = decodeRecord<{ offset: number }>(cursor) ?? { offset: 0 }
  const deliveries: Delivery[] = []
  let [posts, isAll] = [0, true]
  const range = { from: { offsets: { 0: offset } }, until: 'end', unreadable: 'skip' } as const
  for await (const message of postsOf(althing).read({ ...range, signal })) {
    offset = message.offset + 1
    if (message.data === undefined) continue
    posts += 1
    deliveries.push(...deliveriesOf(message.data))
    isAll = posts < postsPerJobMax && deliveries.length < deliveriesPerJobMax
    if (!isAll) break
  }
  if (posts === 0) return true
  const job = deliveries.length === 0 ? { compare: [], then: [] } : await queue.writes(deliveries)
  const { succeeded } = await althing.raw.txn({
    compare: [
      { target: 'modRevision', key: cursorKey, op: '=', value: cursor?.modRevision ?? 0 },
      ...job.compare,
    ],
    then: [{ op: 'put', key: cursorKey, value: encodeRecord({ offset }) }, ...job.then],
  })
  if (succeeded) totals.add('posts', posts)
  return isAll
}
