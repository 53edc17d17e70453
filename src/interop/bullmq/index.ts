/** BullMQ's API on Althing's queues. Most programs only change their import and their `connection`. */
export type { ConnectionOptions, RedisAddress } from './connection.ts'
export type { JobState } from './storage/entry.ts'
export type { DependenciesOpts } from './storage/job-dependencies.ts'
export type { JobType } from './storage/job-lists.ts'
export type { JobSchedulerJson, JobTemplate } from './storage/job-schedulers.ts'
export { type Metrics, MetricsTime } from './storage/queue-metrics.ts'
export {
  DelayedError,
  RateLimitError,
  UnrecoverableError,
  WaitingChildrenError,
  WaitingError,
} from './errors.ts'
export { type FlowJob, type FlowOpts, FlowProducer } from './flow-producer.ts'
export type { JobNode, NodeOpts } from './flow-reader.ts'
export { Job } from './job.ts'
export type { BackoffStrategy } from './job-failure.ts'
export type { JobJson, JobProgress } from './job-fields.ts'
export {
  type BackoffOptions,
  type DeduplicationOptions,
  type DefaultJobOptions,
  type JobsOptions,
  type KeepJobs,
  PRIORITY_LIMIT,
} from './job-options.ts'
export { Queue, type QueueOptions } from './queue.ts'
export type { QueueBaseOptions } from './queue-base.ts'
export { QueueEvents, type QueueEventsOptions, QueueEventsProducer } from './queue-events.ts'
export { getNextMillis, type RepeatOptions, type RepeatStrategy } from './repeat-times.ts'
export type { SandboxedJob } from './sandbox/sandbox-pool.ts'
export type { Telemetry } from './telemetry.ts'
export type * from './type-names.ts'
export { type Processor, Worker } from './worker.ts'
export type { WorkerOptions } from './worker-options.ts'
