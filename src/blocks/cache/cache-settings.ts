// Validates a cache's options, applies the defaults, and converts durations to milliseconds.
import { assertKnownOptions } from '../../core/contracts/known-options.ts'
import { copyValue } from '../../core/base/copy-value.ts'
import { withDefaults } from '../../core/base/with-defaults.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import type { World } from '../../core/contracts/world.ts'
import { keySegment } from '../../core/block/names.ts'
import { checkedData, checkedSchema } from '../../core/messages/types/checked-data.ts'
import type { CacheOptions, KeepOptions, Load, Save } from './cache-types.ts'
import type { NewEntry } from './shared-entries.ts'

/** The default values of the options. */
export const cacheDefaults = {
  ttl: '5m',
  jitter: 0.1,
  missTtl: '1m',
  staleFor: 0,
  graceFor: 0,
  waitTimeout: '5s',
  maxStale: '5s',
} as const

const otherOptionNames = [
  'load',
  'save',
  'behind',
  'mayExist',
  'refreshAfter',
  'memory',
  'maxLoads',
  'loadWait',
  'copyValues',
  'schema',
]
const maxTags = 16

export interface CacheSettings<Value> {
  readonly load: Load<Value | undefined> | undefined
  readonly save: Save<Value> | undefined
  readonly mayExist: ((key: string) => boolean) | undefined
  readonly ttlMs: number
  readonly jitter: number
  readonly missTtlMs: number
  /** `Infinity` means that a value is reloaded only once it is stale. */
  readonly refreshAfterMs: number
  readonly staleForMs: number
  readonly graceForMs: number
  readonly waitTimeoutMs: number
  readonly loadWaitMs?: number
  readonly maxStaleMs: number
  readonly maxLoads?: number | undefined
  /** Validates a stored value, and returns the schema's output. Rejects if the value does not fit. */
  readonly parse: ((value: unknown) => Promise<Value | undefined>) | undefined
  /** True if the cache keeps working without the store. A write-behind cache cannot: it is newer than its source. */
  readonly isStoreOptional: boolean
  /** Applied to each value that a caller gets. */
  readonly copy: <Each>(value: Each) => Each
}

export function cacheSettings<Value>(options: CacheOptions<Value>): CacheSettings<Value> {
  assertKnownOptions(options, [...Object.keys(cacheDefaults), ...otherOptionNames])
  const given = withDefaults(cacheDefaults, options)
  const { load, save, mayExist, refreshAfter, maxLoads } = options
  if (typeof given.jitter !== 'number' || !(given.jitter >= 0 && given.jitter <= 1))
    throw invalidArgument('jitter', given.jitter, 'a number from 0 to 1')
  for (const [field, value] of Object.entries({ load, save, mayExist }))
    if (value !== undefined && typeof value !== 'function') throw invalidArgument(field, value, 'a function')
  const copyValues = options.copyValues ?? true
  if (typeof copyValues !== 'boolean') throw invalidArgument('copyValues', copyValues, 'true or false')
  return {
    copy: copyValues ? copyValue : (value) => value,
    parse: parserOf(options.schema),
    isStoreOptional: options.behind !== true,
    load,
    save,
    mayExist,
    ttlMs: durationArgument('ttl', given.ttl, 1),
    jitter: given.jitter,
    missTtlMs: durationArgument('missTtl', given.missTtl),
    refreshAfterMs: refreshAfter === undefined ? Infinity : durationArgument('refreshAfter', refreshAfter, 1),
    staleForMs: durationArgument('staleFor', given.staleFor),
    graceForMs: durationArgument('graceFor', given.graceFor),
    waitTimeoutMs: durationArgument('waitTimeout', given.waitTimeout, 1),
    loadWaitMs: durationArgument('loadWait', options.loadWait ?? options.waitTimeout ?? '5m', 1),
    maxStaleMs: durationArgument('maxStale', given.maxStale, 1),
    maxLoads: maxLoads === undefined ? undefined : wholeNumber('maxLoads', maxLoads, 1, 1_000_000),
  }
}

/** `null` and `undefined` mean that there is no value, so the schema need not allow them. */
function parserOf<Value>(given: CacheOptions<Value>['schema']): CacheSettings<Value>['parse'] {
  if (given === undefined) return undefined
  const schema = checkedSchema('schema', given)
  return async (value) =>
    (value === undefined || value === null ? value : await checkedData(schema, value, 'value')) as Value
}

/** Validates a value's TTL and tags, and merges them over `before`. Throws `invalid-argument`. */
export function keptAs(before: KeepOptions, { ttl, tags }: KeepOptions): KeepOptions {
  if (ttl !== undefined) durationArgument('ttl', ttl)
  if (tags !== undefined) {
    if (!Array.isArray(tags) || tags.length > maxTags)
      throw invalidArgument('tags', tags, `a list of at most ${maxTags} tags`)
    for (const tag of tags) keySegment('tags', tag)
  }
  return { ttl: ttl ?? before.ttl, tags: tags ?? before.tags }
}

/** The TTL is shortened at random by up to `jitter`, so that values written together do not expire together. */
export function newEntry<Value>(
  { random }: Pick<World, 'random'>,
  settings: CacheSettings<Value>,
  value: Value | undefined,
  { ttl, tags = [] }: KeepOptions,
  stamp?: string,
): NewEntry {
  const defaultTtlMs = value === undefined || value === null ? settings.missTtlMs : settings.ttlMs
  const fullTtlMs = durationArgument('ttl', ttl ?? defaultTtlMs)
  const ttlMs = Math.floor(fullTtlMs * (1 - random.float() * settings.jitter))
  return { value, ttlMs, extraMs: Math.max(settings.staleForMs, settings.graceForMs), tags, stamp }
}
