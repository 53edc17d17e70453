import type { Service, ServiceContext, StartService } from '../service.ts'
import { Background } from './background.ts'
import { digest, startDigests } from './digests.ts'
import { openGuide } from './guide.ts'
import { startHotPosts } from './hot-posts.ts'
import { type Case, judge, startModeration } from './moderation.ts'
import { startNotifications } from './notifications.ts'
import { Search } from './search.ts'
import { followSettings } from './settings.ts'
import { atFirstUse, type Shared } from './shared.ts'
import { startTips } from './tips.ts'
import { flushEveryMs, Totals } from './totals.ts'
import { startTrends } from './trends.ts'

function startAll(context: ServiceContext): Service {
  const { althing } = context
  const background = new Background(context)
  const totals = new Totals(althing)
  const shared = { ...context, background, totals, settings: followSettings(althing, background) }
  context.onClap(() => totals.add('claps'))
  background.repeat(() => totals.flush(), flushEveryMs)
  workOnTasks(shared)
  const search = new Search(shared)
  const guide = atFirstUse(() => openGuide(shared, search))
  background.keepOpen(async () => guide().close.bind(guide()))
  const starts = [startHotPosts, startTrends, startNotifications, startTips, startModeration, startDigests]
  return {
    operations: [totals.operation, ...search.operations, ...starts.flatMap((start) => start(shared))],
    sockets: { '/guide': (socket, request) => guide().accept(socket, { request }) },
    async close() {
      await background.ended()
      await totals.flush()
    },
  }
}

/** Each worker offers the scheduler room for two tasks. */
function workOnTasks(shared: Shared): void {
  const { althing, workerId, background } = shared
  const tasks = {
    'agora.judge': (reported: Case) => judge(shared, reported),
    'agora.digest': (handles: readonly string[]) => digest(shared, handles),
  }
  background.keepOpen(async (signal) => {
    const worker = await althing.compute.work({ tasks, name: workerId, cpu: 0.5, memory: '64MiB', signal })
    return () => worker.close()
  })
}

/** Every worker runs all of these. */
export const services: readonly StartService[] = [startAll]
