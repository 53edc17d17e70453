/** BullMQ's classes on Althing's queues: most programs change an import, and say where the jobs are. */
export type { BackoffStrategy } from './attempt.ts'
export type { ConnectionOptions, RedisAddress } from './connection.ts'
export { DelayedError, UnrecoverableError } from './errors.ts'
export { type FlowJob, FlowProducer, type JobNode } from './flow-producer.ts'
export { Job, type JobProgress } from './job.ts'
export type {
  BackoffOptions,
  DeduplicationOptions,
  DefaultJobOptions,
  JobsOptions,
  KeepJobs,
} from './job-options.ts'
export type { JobSchedulerJson, JobTemplate, RepeatOptions } from './job-schedulers.ts'
export { type JobType, Queue, type QueueOptions } from './queue.ts'
export { QueueEvents, type QueueEventsOptions } from './queue-events.ts'
export type { JobState } from './stored-job.ts'
export { type Processor, Worker, type WorkerOptions } from './worker.ts'
