/** Tasks, services and map-reduce jobs on a pool of workers. Programs get the service as `althing.compute`. */
export type { Checkpoint, NamedCheckpoint } from './checkpoint.ts'
export {
  type ComputeOptions,
  computeRequirements,
  ComputeService,
  type SubmitOptions,
  type SubmittedTask,
  type TasksOf,
} from './compute-service.ts'
export type { DeadTask, DeadTaskOptions } from './dead-tasks.ts'
export type { DataSet } from './map-reduce/data-set.ts'
export type { FileFormat } from './map-reduce/file-format.ts'
export type { Key, MapContext, MapReduceJob } from './map-reduce/job-definition.ts'
export type { JobInput } from './map-reduce/job-input.ts'
export type { MapReduceOptions } from './map-reduce/job-run.ts'
export { progressBar } from './map-reduce/progress-bar.ts'
export type { ComputeStatus, TaskReport, TaskStatus, ViewOptions, WorkerStatus } from './pool-view.ts'
export type { Scaling, StageProgress, TaskFailure } from './records.ts'
export type { ResourceOptions, Resources } from './resources.ts'
export { type Candidate, type FitScore, pack, spread } from './scheduling/fit-score.ts'
export type { SchedulerOptions, SchedulerSettings, TenantRules } from './scheduling/settings.ts'
export type { DeployOptions } from './service-options.ts'
export type { Runnable, TaskOptions } from './task-options.ts'
export type { TaskContext } from './workers/perform.ts'
export type { ComputeWorker, ComputeWorkerOptions } from './workers/worker.ts'
