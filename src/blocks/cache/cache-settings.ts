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

const withoutDefault = [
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
  /** Infinity: only once it is stale. */
  readonly refreshAfterMs: number
  readonly staleForMs: number
  readonly graceForMs: number
  readonly waitTimeoutMs: number
  readonly loadWaitMs?: number
  readonly maxStaleMs: number
  readonly maxLoads?: number | undefined
  /** Returns the schema's output for a value as it is stored. Rejects if it does not fit. */
  readonly parse: ((value: unknown) => Promise<Value | undefined>) | undefined
  /** The cache works on without the store. A write-behind cache cannot, because its entries are newer than the source. */
  readonly isStoreOptional: boolean
  /** Applies to each value that a caller gets. */
  readonly copy: <Each>(value: Each) => Each
}

/** Throws `invalid-argument`. */
export function cacheSettings<Value>(options: CacheOptions<Value>): CacheSettings<Value> {
  assertKnownOptions(options, [...Object.keys(cacheDefaults), ...withoutDefault])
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

/** `null` and `undefined` say that there is no value, which no schema needs to allow. */
function parserOf<Value>(given: CacheOptions<Value>['schema']): CacheSettings<Value>['parse'] {
  if (given === undefined) return undefined
  const schema = checkedSchema('schema', given)
  return async (value) =>
    (value === undefined || value === null ? value : await checkedData(schema, value, 'value')) as Value
}

/** How a value is kept, over what was said before. Throws `invalid-argument`. */
export function keptAs(before: KeepOptions, { ttl, tags }: KeepOptions): KeepOptions {
  if (ttl !== undefined) durationArgument('ttl', ttl)
  if (tags !== undefined) {
    if (!Array.isArray(tags) || tags.length > maxTags)
      throw invalidArgument('tags', tags, `a list of at most ${maxTags} tags`)
    for (const tag of tags) keySegment('tags', tag)
  }
  return { ttl: ttl ?? before.ttl, tags: tags ?? before.tags }
}

/** Chance takes a little off the ttl, so that values written together do not end together. */
export function newEntry<Value>(
  { random }: Pick<World, 'random'>,
  settings: CacheSettings<Value>,
  value: Value | undefined,
  { ttl, tags = [] }: KeepOptions,
  stamp?: string,
): NewEntry {
  const usualMs = value === undefined || value === null ? settings.missTtlMs : settings.ttlMs
  const ttlMs = Math.floor(durationArgument('ttl', ttl ?? usualMs) * (1 - random.float() * settings.jitter))
  return { value, ttlMs, extraMs: Math.max(settings.staleForMs, settings.graceForMs), tags, stamp }
}
