/** Stream processing: windows, joins and state over topics, with exactly-once results. Use `althing.streams`. */
export { aggregates } from './aggregates.ts'
export type { Flow, KeyedStream, Results, Stream } from './stream.ts'
export type { StreamJob } from './stream-job.ts'
export {
  type SavepointOptions,
  type SkipOptions,
  streamRequirements,
  StreamService,
  type StreamServiceOptions,
} from './stream-service.ts'
export type * from './stream-types.ts'
