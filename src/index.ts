/** Althing: distributed-systems building blocks, each guarantee stated and proven. Start with {@link open}. */
export type { Duration } from './base/duration.ts'
export * from './contracts/blobs.ts'
export type * from './contracts/block-admin.ts'
export {
  AlthingError,
  type AlthingErrorOptions,
  type ErrorCode,
  type ErrorJson,
  errorCodes,
  errorFromJson,
  isAlthingError,
  type Outcome,
} from './contracts/errors.ts'
export { count, type FigureLabels } from './contracts/figures.ts'
export type * from './contracts/store.ts'
export { type AttributeValue, annotate } from './contracts/tracing.ts'
export { Althing, type OpenOptions, open, openBlobs } from './node/althing.ts'
export { type ShutdownOptions, shutdown, type Stop } from './node/shutdown/shutdown.ts'
export type { ShutdownReport } from './node/shutdown/shutdown-steps.ts'
export type { BlobPlace } from './node/paired-blobs.ts'
export type { LogPlace } from './node/paired-log.ts'
export type { TraceOptions } from './node/observe/traces/program-tracer.ts'
export { baggage, type SpanDetails, trace } from './observe/tracing/trace.ts'
export { bytesCodec, type Codec, jsonCodec, plainCodec, textCodec } from './store/codecs.ts'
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
} from './store/typed-store.ts'
