import { type ByteString, prefixRange, type KeySpan } from '../../core/base/bytes.ts'
import { objectFromBytes } from '../../core/base/json-bytes.ts'
import { AlthingError, invalidArgument } from '../../core/contracts/errors.ts'
import { registryName } from '../discovery/instance-entry.ts'
import type { JsonSchema } from '../../core/schemas/json-schema.ts'
import type { JsonValue } from '../../core/base/json-value.ts'

/**
 * The store keys of configurations. A scope is a service's name, or `*` for the values that all services share.
 *
 *     /althing/config/current/SCOPE                the stable version, any staged version, and the schema
 *     /althing/config/history/SCOPE/VERSION        each recent version in full (100 by default)
 *     /althing/config/instances/SERVICE/ID/RANDOM  the version that one reader runs, on its lease
 */
const configPrefix: ByteString = '/althing/config/'
const currentPrefix = `${configPrefix}current/`
const historyPrefix = `${configPrefix}history/`
const instancesPrefix = `${configPrefix}instances/`

/** The scope name (`'*'`) of the global configuration, whose values all services inherit. */
export const globalScope = '*'

/** One value as it is stored. */
export type StoredValue = { readonly value: JsonValue } | { readonly secret: SealedSecret }

// Envelope encryption with AES-256-GCM. `data` is the value, encrypted with its own `dataKey`, which is encrypted
// with the master key named `key`. Both are in base64, and start with their nonce.
export interface SealedSecret {
  readonly key: string
  readonly dataKey: string
  readonly data: string
}

export type StoredValues = Readonly<Record<string, StoredValue>>

/** The operation that created a configuration version. */
export type VersionCause =
  | { readonly kind: 'write' }
  | { readonly kind: 'schema' }
  /** A version that restores the content of version `of`. */
  | { readonly kind: 'rollback' | 'abort'; readonly of: number }

/** One complete version of a scope. It is immutable, except that key rotation re-encrypts its secrets. */
export interface StoredVersion {
  readonly version: number
  readonly values: StoredValues
  /** The overrides of single instances, by instance id. */
  readonly instances: Readonly<Record<string, StoredValues>>
  readonly cause: VersionCause
  readonly author: string
  readonly message: string
  /** The time of the write by the writer's clock, in Unix milliseconds. */
  readonly atMs: number
}

/** Selects the instances that get a staged version: a percentage, plus any with matching labels. */
export interface ReleaseRule {
  /** The percentage of instances that receive the version, from 0 to 100. */
  readonly share: number
  readonly match?: Readonly<Record<string, string>>
}

/** One step in the staged rollout of a configuration version. */
export interface ReleaseStep extends ReleaseRule {
  readonly step: 'staged' | 'widened' | 'promoted' | 'aborted'
  readonly author: string
  readonly message: string
  readonly atMs: number
}

export interface ConfigRecord {
  /** A random id, chosen at the scope's first write. A removed scope gets a new one, as its numbers start again. */
  readonly lineage: string
  readonly latest: number
  readonly stable: StoredVersion
  readonly staged?: {
    readonly version: StoredVersion
    readonly rule: ReleaseRule
    readonly steps: readonly ReleaseStep[]
  }
  readonly schema?: JsonSchema
  /** The number of versions to keep, as last set by a writer. */
  readonly maxHistory?: number | undefined
}

export interface HistoryEntry extends StoredVersion {
  readonly steps: readonly ReleaseStep[]
}

/** The version of a scope before its first write. */
export const emptyVersion: StoredVersion = {
  version: 0,
  values: {},
  instances: {},
  cause: { kind: 'write' },
  author: '',
  message: '',
  atMs: 0,
}

export function checkedScope(scope: string): string {
  return scope === globalScope ? scope : registryName('service', scope)
}

export function currentKey(scope: string): ByteString {
  return currentPrefix + checkedScope(scope)
}

export const currentRange = prefixRange(currentPrefix)

export function scopeOfCurrentKey(key: ByteString): string {
  return key.slice(currentPrefix.length)
}

export function historyRange(scope: string): KeySpan {
  return prefixRange(`${historyPrefix}${checkedScope(scope)}/`)
}

export function historyKey(scope: string, version: number): ByteString {
  return historyRange(scope).key + String(version).padStart(12, '0')
}

/** The range of the instance reports of one service, or of all services for the global scope. */
export function instancesRange(scope: string): KeySpan {
  return prefixRange(scope === globalScope ? instancesPrefix : `${instancesPrefix}${checkedScope(scope)}/`)
}

export function instanceReportKey(service: string, instance: string, reader: string): ByteString {
  return `${instancesRange(registryName('service', service)).key}${instance}/${reader}`
}

/** Parses a scope's current record. Throws `corrupt`, naming the key. */
export function decodeRecord(key: ByteString, value: Uint8Array): ConfigRecord {
  const record = decodeObject(key, value) as Partial<ConfigRecord>
  const isValid =
    typeof record.lineage === 'string' &&
    typeof record.latest === 'number' &&
    isVersion(record.stable) &&
    (record.staged === undefined || (isVersion(record.staged.version) && isRule(record.staged.rule)))
  if (!isValid) throw corrupt(key)
  return record as ConfigRecord
}

export function decodeHistoryEntry(key: ByteString, value: Uint8Array): HistoryEntry {
  const entry = decodeObject(key, value)
  if (!isVersion(entry) || !Array.isArray((entry as Partial<HistoryEntry>).steps)) throw corrupt(key)
  return entry as HistoryEntry
}

function decodeObject(key: ByteString, value: Uint8Array): object {
  const decoded = objectFromBytes(value)
  if (decoded === undefined) throw corrupt(key)
  return decoded
}

function isVersion(value: unknown): value is StoredVersion {
  if (typeof value !== 'object' || value === null) return false
  const { version, values, instances, author, atMs, cause } = value as Partial<StoredVersion>
  return (
    Number.isSafeInteger(version) &&
    isStoredValues(values) &&
    typeof instances === 'object' &&
    instances !== null &&
    Object.values(instances).every(isStoredValues) &&
    typeof author === 'string' &&
    typeof atMs === 'number' &&
    typeof cause === 'object'
  )
}

function isStoredValues(values: unknown): values is StoredValues {
  if (typeof values !== 'object' || values === null) return false
  return Object.values(values).every(
    (each: unknown) =>
      typeof each === 'object' &&
      each !== null &&
      ('value' in each || isSealed((each as { secret?: unknown }).secret)),
  )
}

function isSealed(secret: unknown): boolean {
  if (typeof secret !== 'object' || secret === null) return false
  const { key, dataKey, data } = secret as Partial<SealedSecret>
  return typeof key === 'string' && typeof dataKey === 'string' && typeof data === 'string'
}

function isRule(rule: unknown): rule is ReleaseRule {
  return typeof rule === 'object' && rule !== null && typeof (rule as Partial<ReleaseRule>).share === 'number'
}

function corrupt(key: ByteString): AlthingError {
  return new AlthingError('corrupt', `${key} does not hold a valid Althing configuration record`, {
    details: { key },
  })
}

const keyPattern = /^[A-Za-z0-9][A-Za-z0-9._/-]{0,127}$/

/** Validates the name of one configuration value. */
export function checkedKey(field: string, key: string): string {
  if (typeof key === 'string' && keyPattern.test(key)) return key
  throw invalidArgument(
    field,
    key,
    '1..128 characters of A-Z a-z 0-9 . _ / -, beginning with a letter or digit',
  )
}
