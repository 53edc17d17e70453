/** The conformance suites for store, log and blob engines, ours and yours. See `docs/internals/simulation.md`. */
export type {
  BedOf,
  ConformanceAbility,
  ConformanceBed,
  ConformanceOptions,
} from './bed.ts'
export { blobConformance } from './blob-conformance.ts'
export type { BlobAbility, BlobClaim, BlobConformanceOptions } from './blob-scene.ts'
export {
  concurrentRun,
  type ConcurrentRunOptions,
  type ConcurrentRunResult,
  type JudgedHistory,
} from './concurrent-run.ts'
export type { CaseOf, ConformanceCase, ConformanceClaim } from './conformance-case.ts'
export type { DrawnCommand } from './differential/command.ts'
export {
  type DifferentialOptions,
  type DifferentialResult,
  differentialRun,
} from './differential/differential-run.ts'
export type { Difference } from './differential/play.ts'
export { logConformance } from './log-conformance.ts'
export type { LogAbility, LogClaim, LogConformanceOptions } from './log-scene.ts'
export {
  type ConformanceReport,
  type ConformanceResult,
  runBlobConformance,
  runConformance,
  runLogConformance,
} from './run-conformance.ts'
export { storeConformance } from './store-conformance.ts'
