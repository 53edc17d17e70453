import type { Service, ServiceContext, StartService } from '../service.ts'
import { Background } from '../background.ts'
import { digest, startDigests } from './digests.ts'
import { openGuide } from './guide.ts'
import { startHotPosts } from './hot-posts.ts'
import { type Case, judge, startModeration } from './moderation.ts'
import { startNotifications } from './notifications.ts'
import { Search } from './search.ts'
import { followSettings } from './settings.ts'
import { atFirstUse, type ServiceParts, type Start } from './service-parts.ts'
import { startTips } from './tips.ts'
import { flushEveryMs, Totals } from './totals.ts'
import { startTrends } from './trends.ts'

const starts = {
  totals: startTotals,
  'hot-posts': startHotPosts,
  search: (parts) => new Search(parts).operations,
  trends: startTrends,
  notifications: startNotifications,
  tips: startTips,
  moderation: startModeration,
  digests: startDigests,
} satisfies Record<string, Start>

export type ServiceName = keyof typeof starts | 'guide'
export const serviceNames = [...Object.keys(starts), 'guide'] as readonly ServiceName[]

function startNamed(names: readonly ServiceName[], context: ServiceContext): Service {
  const { althing } = context
  const background = new Background(context)
  const totals = new Totals(althing)
  const parts = { ...context, background, totals, settings: followSettings(althing, background) }
  if (names.includes('moderation') || names.includes('digests')) workOnTasks(parts)
  return {
    operations: names.flatMap((name) => (name === 'guide' ? [] : starts[name](parts))),
    sockets: names.includes('guide') ? startGuide(parts) : {},
    async close() {
      await background.ended()
      await totals.flush()
    },
  }
}

function startTotals(parts: ServiceParts): ReturnType<Start> {
  const { totals, background } = parts
  parts.onPost(() => totals.add('posts'))
  parts.onClap(() => totals.add('claps'))
  background.repeat(() => totals.flush(), flushEveryMs)
  return [totals.operation]
}

function startGuide(parts: ServiceParts): NonNullable<Service['sockets']> {
  const guide = atFirstUse(() => openGuide(parts, new Search(parts)))
  parts.background.keepOpen(async () => guide().close.bind(guide()))
  return { '/guide': (socket, request) => guide().accept(socket, { request }) }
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

/** All workers should run the same services. */
export function servicesOf(names: readonly ServiceName[]): readonly StartService[] {
  return names.length === 0 ? [] : [(context) => startNamed(names, context)]
}

export const services = servicesOf(serviceNames)
