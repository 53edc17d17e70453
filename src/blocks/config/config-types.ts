import type { Duration } from '../../core/base/duration.ts'
import type { ConfigLayer } from './config-document.ts'
import type { ReleaseStep, VersionCause } from './config-record.ts'
import type { JsonSchema } from '../../core/schemas/json-schema.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import type { MaybeStale } from '../../core/block/last-known.ts'

/** Options for opening a live view of a configuration. */
export interface OpenConfigOptions<Values> {
  /**
   * A Standard Schema, such as Zod's, that validates and types the merged values. Its defaults and
   * conversions apply. Default: any JSON is accepted.
   */
  readonly schema?: StandardSchema<Values>
  /**
   * This instance's id, which selects its overrides and its position in staged releases. 1 to 128 characters
   * of `A-Z a-z 0-9 . _ -`. Default: random.
   */
  readonly instance?: string
  /** Up to 32 labels, by which staged releases can select this instance. */
  readonly labels?: Readonly<Record<string, string>>
  /** A file that caches the last valid version, to start while the store is down. One per reader. Default: none. */
  readonly localCopy?: string
  /** How often to poll the store, in addition to watching it. At least 1 s. Default: `'1m'`. */
  readonly pullEvery?: Duration
  /** How long the store may be unreachable before the data is marked stale. Default: `'10s'`. */
  readonly staleAfter?: Duration
  /** Whether this instance publishes the version that it runs, for operators. Default: true. */
  readonly report?: boolean
  /** Closes the configuration reader when aborted. */
  readonly signal?: AbortSignal
}

/** A snapshot of a reader's configuration. Each change creates a new object. */
export interface ConfigState<Values = Readonly<Record<string, JsonValue>>> {
  /** The merged values after schema validation, from exactly one global version and one service version. */
  readonly values: Values
  /** The service's configuration version, or 0 if none has been written. Only a restore can lower it. */
  readonly version: number
  /** The version of the global layer. Only a restore can lower it. */
  readonly globalVersion: number
  /** Where each value comes from: the global configuration, the service's own, or an override for this instance. */
  readonly layers: Readonly<Record<string, ConfigLayer>>
  /** The names of secrets that were omitted because this process has no decryption keys. */
  readonly sealed: readonly string[]
  readonly source: 'store' | 'local-copy'
  /** True if the store has been unreachable for longer than `staleAfter`, so the data may be outdated. */
  readonly stale: boolean
  /** Why the reader could not apply the latest version, if it could not. */
  readonly problem?: ConfigProblem
}

export interface ConfigProblem {
  /**
   * The kind of problem:
   * - `schema`: the new version fails validation.
   * - `secret`: a secret cannot be decrypted.
   * - `behind`: the store has an older version than this instance has seen.
   * - `local-copy`: the cache file is damaged or cannot be written.
   * - `unreadable`: the stored record is malformed.
   */
  readonly kind: 'schema' | 'secret' | 'behind' | 'local-copy' | 'unreadable'
  readonly message: string
  /** The service version that could not be applied. */
  readonly version?: number
}

/** A live view of a service's configuration. It keeps its last values while the store is unreachable. */
export interface ConfigReader<Values = Readonly<Record<string, JsonValue>>> {
  readonly service: string
  readonly instance: string
  /** The current configuration, or `undefined` until a valid version has loaded. */
  readonly current: ConfigState<Values> | undefined
  /** The version of the service's configuration that is in use, or 0 if there is none. */
  readonly version: number
  /** True if nothing has loaded yet, or the store has been unreachable for longer than `staleAfter`. */
  readonly stale: boolean
  /** Milliseconds since the store last confirmed these values, or `undefined` before the first load. */
  readonly ageMs: number | undefined
  /** Why the reader could not apply the latest version, if it could not. */
  readonly problem: ConfigProblem | undefined
  /**
   * Resolves once a valid version has loaded, from the store or the local copy. If the latest version is invalid, the
   * last valid one is used. Rejects with `corrupt` if there is none, with `closed`, or with a non-retryable error.
   */
  readonly ready: Promise<void>
  /**
   * Returns the current value of a key.
   * @throws `unavailable` if no version has loaded yet. Await `ready` first.
   */
  get<Key extends keyof Values>(key: Key): Values[Key]
  /** Yields the current state and then each change, until `close()`. A slow consumer skips to the latest state. */
  readonly changes: AsyncIterable<ConfigState<Values>>
  /** Calls `listener` synchronously with the current state, if any, and each change. Returns an unsubscriber. */
  subscribe(listener: (state: ConfigState<Values>) => void): () => void
  /** Reloads the configuration now. Rejects if the store cannot be read. */
  pull(): Promise<void>
  /** Stops watching, and removes this instance's version report. Safe to call more than once. */
  close(): Promise<void>
  /** Calls `close()` at the end of an `await using` block. */
  [Symbol.asyncDispose](): Promise<void>
}

/** A configuration value for display. A secret's value is included only if `reveal` was set. */
export type ShownValue =
  | { readonly value: JsonValue; readonly isSecret: false }
  | { readonly isSecret: true; readonly key: string; readonly value?: JsonValue }

export type ShownValues = Readonly<Record<string, ShownValue>>

/** Who created a configuration version, when and why. */
export interface VersionInfo {
  readonly version: number
  readonly cause: VersionCause
  readonly author: string
  readonly message: string
  readonly atMs: number
}

/** One version with its contents. */
export interface ConfigVersion extends VersionInfo {
  readonly values: ShownValues
  readonly instances: Readonly<Record<string, ShownValues>>
}

/** A staged rollout of a configuration version. */
export interface StagedRelease {
  readonly version: ConfigVersion
  readonly share: number
  readonly match?: Readonly<Record<string, string>>
  readonly steps: readonly ReleaseStep[]
}

/** The current state of a scope: its stable version, staged version and schema. */
export interface ConfigDocument extends MaybeStale {
  /** A service's name, or `*` for the global layer. */
  readonly scope: string
  /** The newest version number, including staged versions, or 0 if nothing has been written. */
  readonly latest: number
  readonly stable: ConfigVersion
  readonly staged?: StagedRelease
  readonly schema?: JsonSchema
}

export interface HistoryItem extends VersionInfo {
  readonly steps: readonly ReleaseStep[]
}

/** One difference between two versions. Secret values are hidden unless `reveal` was set. */
export interface ConfigDifference {
  readonly key: string
  /** The instance whose override differs. Absent for a value of the scope itself. */
  readonly instance?: string
  readonly before?: ShownValue
  readonly after?: ShownValue
}

/** The merged view of one instance, with where each value comes from. */
export interface EffectiveConfig extends MaybeStale {
  readonly service: string
  readonly instance?: string
  readonly version: number
  readonly globalVersion: number
  readonly values: Readonly<Record<string, ShownValue & { readonly layer: ConfigLayer }>>
}

/** The configuration version that one instance reports running. */
export interface InstanceReport {
  readonly service: string
  readonly instance: string
  readonly labels: Readonly<Record<string, string>>
  /** The instance's rollout position, from 0 to 100. It gets a staged version whose `share` exceeds this. */
  readonly place: number
  readonly version: number
  readonly globalVersion: number
  readonly source: 'store' | 'local-copy' | 'none'
  readonly problem?: ConfigProblem
  /** When the instance applied this version, in milliseconds since the Unix epoch. */
  readonly sinceMs: number
}

export interface ScopeSummary extends MaybeStale {
  readonly scope: string
  readonly latest: number
  readonly stable: number
  readonly staged?: {
    readonly version: number
    readonly share: number
    readonly match?: Readonly<Record<string, string>>
  }
  readonly keys: number
  readonly hasSchema: boolean
  readonly author: string
  readonly atMs: number
}
