// What a node answers under /api/v1. Types that the node itself has are imported from it; nothing of it is in the bundle.
import type { LiveSnapshot } from '../../../src/programs/http/live/live-snapshot.ts'
import type { EngineView } from '../../../src/programs/console/engine-monitor.ts'
import type { KeyValueView } from '../../../src/programs/http/store/key-value-view.ts'
import type { GatewayServiceView } from '../../../src/blocks/gateway/gateway.ts'
import type { GatewayMetrics } from '../../../src/blocks/gateway/gateway-metrics.ts'
import type { RouteRecord } from '../../../src/blocks/gateway/requests/recent-routes.ts'

export type { ProcessVersion } from '../../../src/programs/diagnosis/process-versions.ts'
export type { CacheSummary } from '../../../src/blocks/cache/cache-overview.ts'
export type * from '../../../src/core/contracts/block-admin.ts'
export type * from '../../../src/core/contracts/shards.ts'
export type { EntryInfo, FileCheck, FileUsage } from '../../../src/blocks/files/file-types.ts'
export type {
  CronActive,
  CronDefinition,
  CronOutcome,
  CronOverview,
  CronRecord,
} from '../../../src/blocks/cron/cron-types.ts'
export type { JobDetails, JobState, JobSummary } from '../../../src/blocks/queues/job-finder.ts'
export type { QueueSummary } from '../../../src/blocks/queues/queue-overview.ts'
export type { MessageView } from '../../../src/blocks/topics/operating/message-finder.ts'
export type { GroupReport, TopicReport } from '../../../src/blocks/topics/operating/topic-report.ts'
export type {
  JobDescription as StreamJobDescription,
  StageDescription,
} from '../../../src/blocks/streams/stream-types.ts'
export type { Explanation, Wait, WaitKind } from '../../../src/blocks/telemetry/analysis/bottleneck.ts'
export type { LogLine } from '../../../src/blocks/telemetry/logs/log-line.ts'
export type { RouteReport, ServiceLink } from '../../../src/blocks/telemetry/analysis/routes.ts'
export type { CounterTotal } from '../../../src/blocks/telemetry/counters/counter-totals.ts'
export type { Span } from '../../../src/blocks/telemetry/tracing/span.ts'
export type { TraceSummary } from '../../../src/blocks/telemetry/server/traces/trace-summary.ts'
export type { PolicySummary } from '../../../src/blocks/resilience/cluster/policy-overview.ts'
export type { SessionWorker } from '../../../src/blocks/sessions/session-overview.ts'
export type { LiveSample as Figures } from '../../../src/server/http/live/live-sample.ts'
export type { LockExplanation, LockParty } from '../../../src/blocks/locks/lock-types.ts'
export type {
  PermitParty,
  SemaphoreExplanation,
} from '../../../src/blocks/semaphores/semaphore-types.ts'
export type { ServiceInstance } from '../../../src/blocks/discovery/discovery-types.ts'
export type {
  ConsensusStatus,
  MemberSight,
  MemberStatus,
  NodeStatus,
} from '../../../src/cluster/node/node-status.ts'
export type { Finding } from '../../../src/server/diagnosis/finding.ts'
export type { ElectionOverview as ElectionEntry } from '../../../src/blocks/elections/election-overview.ts'
export type {
  CreatedGroup,
  Invitation,
  ListedMember,
  MemberList,
} from '../../../src/programs/http/answers.ts'
export type {
  ClusterMemberView as ClusterMember,
  ClusterView as ClusterReply,
} from '../../../src/programs/http/cluster/cluster-view.ts'
export type { ProcessAction } from '../../../src/programs/http/cluster/control-client.ts'
export type { ServiceView as ServiceEntry } from '../../../src/blocks/discovery/service-view.ts'
export type { KeyValueView as KeyItem } from '../../../src/programs/http/store/key-value-view.ts'
export type { ProcessState, ProcessStatus } from '../../../src/programs/node/supervisor.ts'
export type { GroupView } from '../../../src/programs/http/cluster/group-overview.ts'
export type { InstanceView } from '../../../src/blocks/gateway/balancing/gateway-policy.ts'
export type { RouteAttempt, RouteRecord } from '../../../src/blocks/gateway/requests/recent-routes.ts'

export interface KeysReply {
  readonly items: readonly KeyValueView[]
  /** Keys from the first of this page on. */
  readonly count: number
  /** Keys looked at for this page. */
  readonly examined: number
  readonly more: boolean
  /** Where the next page begins. */
  readonly cursor?: string
  readonly revision: number
}

export interface Login {
  /** Empty while nobody has signed in. */
  readonly user: string
  readonly accessControl: boolean
}

export interface GatewayStats {
  readonly address: string
  /** What it stands before. */
  readonly service: string
  readonly metrics: GatewayMetrics
  readonly services: readonly Pick<GatewayServiceView, 'service' | 'instances'>[]
  /** Newest first. */
  readonly recentRoutes: readonly RouteRecord[]
}

export interface GatewayEntry {
  readonly id: string
  readonly address: string
  /** `null`: it does not answer. */
  readonly stats: GatewayStats | null
  readonly problem?: string
}

/** One event of `/api/v1/live`. */
export type Snapshot = Omit<LiveSnapshot, 'gateway' | 'traffic'> & {
  readonly gateway: readonly GatewayEntry[] | null
  /** These three come only from a console outside the nodes. */
  readonly engine?: EngineView
  readonly user?: string
  readonly isReadOnly?: boolean
}
