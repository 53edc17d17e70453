/** Althing: distributed-systems building blocks for TypeScript. Start with {@link open}. */
export type { Duration } from './core/base/duration.ts'
export * from './core/contracts/blobs.ts'
export type * from './core/contracts/block-admin.ts'
export {
  AlthingError,
  type AlthingErrorOptions,
  type ErrorCode,
  type ErrorJson,
  errorCodes,
  errorFromJson,
  isAlthingError,
  type Outcome,
} from './core/contracts/errors.ts'
export { count, type FigureLabels } from './core/contracts/figures.ts'
export type * from './core/contracts/store.ts'
export { type AttributeValue, annotate } from './core/contracts/tracing.ts'
export type { UnfinishedWork } from './core/block/shutdown-budget.ts'
export { Althing, type DrainReport, type OpenOptions, open, openBlobs } from './blocks/althing.ts'
export { type ShutdownOptions, shutdown, type Stop } from './frameworks/shutdown/shutdown.ts'
export type { ShutdownReport } from './frameworks/shutdown/shutdown-steps.ts'
export type { HomePlace, HomePlaces } from './engines/open/home-stores.ts'
export type { BlobPlace } from './blocks/files/adapters/paired-blobs.ts'
export type { LogPlace } from './blocks/topics/adapters/paired-log.ts'
export type { TraceOptions } from './blocks/telemetry/adapters/program-tracer.ts'
export { baggage, type SpanDetails, trace } from './blocks/telemetry/tracing/trace.ts'
export { bytesCodec, type Codec, jsonCodec, plainCodec, textCodec } from './core/store/codecs.ts'
export {
  type Change,
  type Condition,
  type DeleteOptions,
  type Item,
  type List,
  type ListOptions,
  type PutOptions,
  Transaction,
  TypedStore,
  type WatchOptions,
} from './core/store/typed-store.ts'
