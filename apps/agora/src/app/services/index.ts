import type { Service, ServiceContext, StartService } from '../service.ts'
import { Background } from '../background.ts'
import { digest, startDigests } from './digests.ts'
import { openGuide } from './guide.ts'
import { startHotPosts } from './hot-posts.ts'
import { type Case, judge, startModeration } from './moderation.ts'
import { startNotifications } from './notifications.ts'
import { Search } from './search.ts'
import { followSettings } from './settings.ts'
import { atFirstUse, type ServiceParts } from './service-parts.ts'
import { startTips } from './tips.ts'
import { flushEveryMs, Totals } from './totals.ts'
import { startTrends } from './trends.ts'

function startAll(context: ServiceContext): Service {
  const { althing } = context
  const background = new Background(context)
  const totals = new Totals(althing)
  const parts = { ...context, background, totals, settings: followSettings(althing, background) }
  context.onPost(() => totals.add('posts'))
  context.onClap(() => totals.add('claps'))
  background.repeat(() => totals.flush(), flushEveryMs)
  workOnTasks(parts)
  const search = new Search(parts)
  const guide = atFirstUse(() => openGuide(parts, search))
  background.keepOpen(async () => guide().close.bind(guide()))
  const starts = [startHotPosts, startTrends, startNotifications, startTips, startModeration, startDigests]
  return {
    operations: [totals.operation, ...search.operations, ...starts.flatMap((start) => start(parts))],
    sockets: { '/guide': (socket, request) => guide().accept(socket, { request }) },
    async close() {
      await background.ended()
      await totals.flush()
    },
  }
}

/** Each worker offers the scheduler room for two tasks. */
function workOnTasks(parts: ServiceParts): void {
  const { althing, workerId, background } = parts
  const tasks = {
    'agora.judge': (reported: Case) => judge(parts, reported),
    'agora.digest': (handles: readonly string[]) => digest(parts, handles),
  }
  background.keepOpen(async (signal) => {
    const share = { cpu: 0.5, memory: '64MiB', disk: '1GiB' } as const
    const worker = await althing.compute.work({ tasks, name: workerId, ...share, signal })
    return () => worker.close()
  })
}

/** Every worker runs all of these. */
export const services: readonly StartService[] = [startAll]
