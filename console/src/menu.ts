import type { ComponentType } from 'preact'
import { concerns, gateways, health, isSupervised, locks, services, snapshot } from './live/live-state.ts'
import { lazyPage } from './parts/lazy-page.tsx'
import { t } from './text/language.ts'
import { ActorsView } from './views/actors/actors-view.tsx'
import { t as actorText } from './views/actors/text.ts'
import { AlertsView } from './views/alerts/alerts-view.tsx'
import { t as alertText } from './views/alerts/text.ts'
import { t as cacheText } from './views/caches/text.ts'
import { t as computeText } from './views/compute/text.ts'
import { FaultsView } from './views/faults/faults-view.tsx'
import { t as fileText } from './views/files/text.ts'
import { GroupsView } from './views/groups-view.tsx'
import { HealthView } from './views/health-view.tsx'
import { KeysView } from './views/keys/keys-view.tsx'
import { t as latencyText } from './views/latency/text.ts'
import { LocksView } from './views/locks/locks-view.tsx'
import { LogsView } from './views/logs/logs-view.tsx'
import { t as logText } from './views/logs/text.ts'
import { MembersView } from './views/members/members-view.tsx'
import { OverviewView } from './views/overview-view.tsx'
import { QueuesView } from './views/queues/queues-view.tsx'
import { t as queueText } from './views/queues/text.ts'
import { t as resilienceText } from './views/resilience/text.ts'
import { SchedulesView } from './views/schedules/schedules-view.tsx'
import { t as scheduleText } from './views/schedules/text.ts'
import { SearchView } from './views/search/search-view.tsx'
import { t as searchText } from './views/search/text.ts'
import { ServicesView } from './views/services-view.tsx'
import { t as shardText } from './views/shards/text.ts'
import { t as streamText } from './views/streams/text.ts'
import { t as topicText } from './views/topics/text.ts'
import { t as traceText } from './views/traces/text.ts'
import { t as transactionText } from './views/transactions/text.ts'
import { TransactionsView } from './views/transactions/transactions-view.tsx'
import { t as versionText } from './views/versions/text.ts'
import { VersionsView } from './views/versions/versions-view.tsx'
import { isOnNode } from './site.ts'
import { EngineOverview } from './views/engine-overview.tsx'

interface MenuItem {
  readonly page: ComponentType
  title(): string
  /** Shown beside the title, unless it is 0. */
  tally?(): number
  /** Default: always. */
  isShown?(): boolean
  /** Only a cluster node can serve it. */
  readonly needsNode?: boolean
}

const largest = (values: readonly (number | undefined)[] = []): number =>
  Math.max(0, ...values.map((value) => value ?? 0))
const statuses = () => snapshot.value?.cluster.members.map(({ status }) => status)

const ofNodes = { needsNode: true }
const needing = (feature: 'hasLog' | 'hasBlobs') => ({
  isShown: () => isOnNode || snapshot.value?.engine?.[feature] === true,
})

/** Every page, by its place in the address: `#/locks`. Large pages that show no work or health are fetched on demand. */
export const menu = {
  overview: {
    page: isOnNode ? OverviewView : EngineOverview,
    title: () => t('nav.overview'),
    tally: () => health.value?.problems.length ?? 0,
  },
  health: {
    ...ofNodes,
    page: HealthView,
    title: () => t('nav.health'),
    tally: () => (snapshot.value?.findings.length ?? 0) + concerns.value.length,
  },
  members: {
    ...ofNodes,
    page: MembersView,
    title: () => t('nav.members'),
    tally: () => statuses()?.length ?? 0,
  },
  groups: {
    ...ofNodes,
    page: GroupsView,
    title: () => t('nav.groups'),
    tally: () => largest(statuses()?.map((status) => status?.groups.copies)),
  },
  search: { page: SearchView, title: () => searchText('title') },
  versions: { page: VersionsView, title: () => versionText('title') },
  shards: {
    ...ofNodes,
    ...lazyPage(
      () => shardText('title'),
      async () => (await import('./views/shards/shards-view.tsx')).ShardsView,
    ),
  },
  keys: {
    page: KeysView,
    title: () => t('nav.keys'),
    tally: () => largest(statuses()?.map((status) => status?.keys)),
  },
  files: {
    ...needing('hasBlobs'),
    ...lazyPage(
      () => fileText('title'),
      async () => (await import('./views/files/files-view.tsx')).FilesView,
    ),
  },
  locks: { page: LocksView, title: () => t('nav.locks'), tally: () => locks.value.length },
  queues: { page: QueuesView, title: () => queueText('title') },
  topics: {
    ...needing('hasLog'),
    ...lazyPage(
      () => topicText('title'),
      async () => (await import('./views/topics/topics-view.tsx')).TopicsView,
    ),
  },
  streams: {
    ...needing('hasLog'),
    ...lazyPage(
      () => streamText('title'),
      async () => (await import('./views/streams/streams-view.tsx')).StreamsView,
    ),
  },
  workflows: { page: TransactionsView, title: () => transactionText('workflows') },
  transactions: { page: TransactionsView, title: () => transactionText('title') },
  compute: lazyPage(
    () => computeText('title'),
    async () => (await import('./views/compute/compute-view.tsx')).ComputeView,
  ),
  actors: { page: ActorsView, title: () => actorText('title') },
  caches: lazyPage(
    () => cacheText('title'),
    async () => (await import('./views/caches/caches-view.tsx')).CachesView,
  ),
  schedules: { page: SchedulesView, title: () => scheduleText('title') },
  services: { page: ServicesView, title: () => t('nav.services'), tally: () => services.value.length },
  config: lazyPage(
    () => t('nav.config'),
    async () => (await import('./views/config/config-view.tsx')).ConfigView,
  ),
  resilience: lazyPage(
    () => resilienceText('title'),
    async () => (await import('./views/resilience/resilience-view.tsx')).ResilienceView,
  ),
  traffic: {
    ...lazyPage(
      () => t('nav.traffic'),
      async () => (await import('./views/traffic/traffic-view.tsx')).TrafficView,
    ),
    tally: () => gateways.value.reduce((sum, { stats }) => sum + (stats?.metrics.sessions ?? 0), 0),
  },
  alerts: { page: AlertsView, title: () => alertText('title') },
  traces: lazyPage(
    () => traceText('title'),
    async () => (await import('./views/traces/traces-view.tsx')).TracesView,
  ),
  latency: lazyPage(
    () => latencyText('title'),
    async () => (await import('./views/latency/latency-view.tsx')).LatencyView,
  ),
  logs: { page: LogsView, title: () => logText('title') },
  lab: {
    ...ofNodes,
    ...lazyPage(
      () => t('nav.lab'),
      async () => (await import('./views/lab/lab-view.tsx')).LabView,
    ),
  },
  /** For clusters that a supervisor on this machine runs. */
  faults: { ...ofNodes, page: FaultsView, title: () => t('nav.faults'), isShown: () => isSupervised.value },
} satisfies Readonly<Record<View, MenuItem>>

/** The application's work comes first, and then the state of what runs it. */
export const menuGroups = [
  ['nav.work', ['workflows', 'queues', 'actors', 'schedules']],
  ['nav.operations', ['overview', 'health', 'alerts', 'members', 'groups', 'versions']],
  ['nav.coordination', ['locks', 'services']],
  ['nav.data', ['keys', 'shards', 'caches', 'config', 'files']],
  ['nav.messaging', ['topics', 'streams', 'transactions', 'compute']],
  ['nav.traffic', ['traffic', 'resilience']],
  ['nav.tracing', ['traces', 'latency', 'logs', 'lab', 'faults']],
] as const

export type View = (typeof menuGroups)[number][1][number] | 'search'

export function isServed(view: string): view is View {
  return Object.hasOwn(menu, view) && (isOnNode || !('needsNode' in menu[view as View]))
}

/** Of an unknown place: the overview. */
export function itemAt(view: string): MenuItem {
  return isServed(view) ? menu[view] : menu.overview
}
