/** BullMQ's names for types that this layer knows by another name, or as part of another type. */
import type { Any } from './any.ts'
import type { RedisAddress } from './connection.ts'
import type { FlowJob } from './flow-producer.ts'
import type { Job } from './job.ts'
import type { JobsOptions } from './job-options.ts'
import type { WorkerOptions } from './worker-options.ts'

/** The `settings` of a worker. */
export type AdvancedOptions = NonNullable<WorkerOptions['settings']>
/** The options of a job. */
export type BaseJobOptions = JobsOptions
/** The options of a job in `addBulk`. */
export type BulkJobOptions = JobsOptions
/** The states in which a job has ended. */
export type FinishedStatus = 'completed' | 'failed'
/** A child in a flow. */
export type FlowChildJob = FlowJob
/** The options of a job scheduler's jobs. */
export type JobSchedulerTemplateOptions = JobsOptions
/** The job that a backoff strategy receives. */
export type MinimalJob<Data = Any, Result = Any, Name extends string = string> = Job<Data, Result, Name>
/** The `limiter` of a worker. */
export type RateLimiterOptions = NonNullable<WorkerOptions['limiter']>
/** The connection options of ioredis. */
export type RedisOptions = RedisAddress & Record<string, Any>
