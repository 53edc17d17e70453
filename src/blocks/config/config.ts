import { writeTxn } from '../../core/contracts/fenced-txn.ts'
import { durationArgument } from '../../core/contracts/duration-argument.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import type { CallOptions, Store, WriteOptions } from '../../core/contracts/store.ts'
import { wholeNumber } from '../../core/contracts/whole-number.ts'
import { registryName } from '../discovery/instance-entry.ts'
import type { Requirements } from '../../core/block/guarantees.ts'
import { deleteKey, hasDeleted } from '../../core/block/key-operations.ts'
import { randomId } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { Service, serviceOptionNames, type ServiceOptions, withoutParts } from '../../core/block/service.ts'
import { changedContent, layerOf } from './config-document.ts'
import { ConfigFollower } from './config-follower.ts'
import {
  checkedKey,
  checkedScope,
  type ConfigRecord,
  currentKey,
  currentRange,
  decodeHistoryEntry,
  decodeRecord,
  emptyVersion,
  globalScope,
  historyKey,
  historyRange,
  instancesRange,
  scopeOfCurrentKey,
  type StoredValue,
  type StoredVersion,
} from './config-record.ts'
import { abort, newVersion, promote, type ReleaseRequest, widen } from './config-steps.ts'
import type {
  ConfigDifference,
  ConfigDocument,
  ConfigReader,
  ConfigVersion,
  EffectiveConfig,
  HistoryItem,
  InstanceReport,
  OpenConfigOptions,
  ScopeSummary,
} from './config-types.ts'
import { chosenVersions } from './config-view.ts'
import {
  assertAuthor,
  type ConfigWriteOptions,
  defaultMaxHistory,
  readRecord,
  type WriterParts,
  writeConfig,
  type ConfigStep,
} from './config-writer.ts'
import { decodeReport, InstanceReporter } from './instance-reporter.ts'
import {
  type JsonSchema,
  JsonSchemaCheck,
  jsonSchemaFrom,
  preloadValidator,
} from '../../core/schemas/json-schema.ts'
import { mapValues } from '../../core/base/map-values.ts'
import type { JsonValue } from '../../core/base/json-value.ts'
import { jsonValue } from '../../core/schemas/json-value.ts'
import { LocalCopyFile } from './local-copy.ts'
import { type Rotation, rotateScope } from './rotate-keys.ts'
import { SecretBox } from './secret-box.ts'
import {
  historyItem,
  shownDifferences,
  shownDocument,
  shownValue,
  shownVersion,
  summaryOf,
} from './shown-values.ts'
import { checkedLabels } from './staged-release.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'
import type { SecretKeys } from '../../core/contracts/secret-keys.ts'
import { readOrLastKnown } from '../../core/block/last-known.ts'
import { assertKnownOptions, callNames, callOptions, writeNames } from '../../core/contracts/known-options.ts'
import { type Listing, listing, pagedListing } from '../../core/contracts/listing.ts'

/** The guarantees that this block requires from the storage engine. */
export const configRequirements: Requirements = {
  recipe: 'config',
  needs: ['linearizable', 'watch-resume'],
}

/** The default values of the configuration options. */
export const configDefaults = { pullEvery: '1m', staleAfter: '10s', maxHistory: defaultMaxHistory } as const

const changeNames = [
  'author',
  'message',
  'expectedVersion',
  'schema',
  'release',
  'instance',
  'secret',
  ...writeNames,
]
const revealNames = ['reveal', ...callNames]
const emptyRecord: ConfigRecord = { lineage: '', latest: 0, stable: emptyVersion }

export interface ConfigServiceOptions extends ServiceOptions {
  /** The master keys that encrypt and decrypt secrets. Without them, this process cannot read or write secrets. */
  readonly secrets?: SecretKeys
  /**
   * How many versions to retain of each scope that this process writes, from 2 to 1,000. It is stored with the
   * scope, and holds for writers that omit it. Default: 100.
   */
  readonly maxHistory?: number
}

/** Changes to a scope that are applied atomically, as one version. */
export interface ConfigChange {
  /** New values, by key. */
  readonly set?: Readonly<Record<string, unknown>>
  /** The keys to remove from this layer. A missing key fails with `not-found`. */
  readonly unset?: readonly string[]
  /** The keys in `set` to encrypt. Existing secrets and keys that the stored schema marks `writeOnly` always are. */
  readonly secret?: readonly string[]
  /** Changes this instance's overrides instead of the service's values. */
  readonly instance?: string
}

export interface ConfigChangeOptions extends ConfigWriteOptions {
  /** Rolls the new version out in stages: only the selected instances get it until you call `promote`. */
  readonly release?: ReleaseRequest
}

export interface ReadConfigOptions extends CallOptions {
  /** Decrypts secrets in the result. Fails with `not-found` if this process lacks their key. Default: false. */
  readonly reveal?: boolean
}

/**
 * Versioned, validated configuration with live updates. Instance values override service values, which
 * override global ones. A scope is a service name or {@link globalScope}.
 */
export class ConfigService extends Service {
  readonly #parts: WriterParts

  constructor(options: ConfigServiceOptions) {
    super('config', configRequirements, options)
    assertKnownOptions(withoutParts(options), [...serviceOptionNames, 'maxHistory'])
    preloadValidator()
    const { store, world } = this
    const { maxHistory } = options
    this.#parts = {
      store,
      world,
      box: new SecretBox(options.secrets, world.random),
      maxHistory: maxHistory === undefined ? undefined : wholeNumber('maxHistory', maxHistory, 2, 1_000),
    }
  }

  /**
   * Opens a live view of a service's configuration. Returns immediately; await `ready` before reading.
   *
   * @example
   * ```ts
   * const config = althing.config.open('shop')
   * await config.ready
   * config.subscribe(({ values }) => console.log(values))
   * ```
   */
  open<Values = Readonly<Record<string, JsonValue>>>(
    service: string,
    options: OpenConfigOptions<Values> = {},
  ): ConfigReader<Values> {
    this.assertOpen()
    assertKnownOptions(options, [
      'schema',
      'instance',
      'labels',
      'localCopy',
      'pullEvery',
      'staleAfter',
      'report',
      'signal',
    ])
    const { store, world, box } = this.#parts
    const instance = registryName('instance', options.instance ?? randomId(world))
    const identity = { instance, labels: checkedLabels('labels', options.labels ?? {}) }
    const common = { store, world, service: registryName('service', service), instance }
    const { localCopy, signal } = options
    const staleAfterMs = durationArgument('staleAfter', options.staleAfter ?? configDefaults.staleAfter, 100)
    const pullEveryMs = durationArgument('pullEvery', options.pullEvery ?? configDefaults.pullEvery, 1_000)
    const onAbort = (): void => void reader.close()
    const reader = new ConfigFollower<Values>({
      ...common,
      box,
      identity,
      schema: options.schema,
      staleAfterMs,
      pullEveryMs,
      localCopy: localCopy === undefined ? undefined : new LocalCopyFile(world, localCopy),
      reporter:
        options.report === false ? undefined : new InstanceReporter({ ...common, keeper: this.keeper }),
      onClose: () => {
        this.held.delete(reader)
        signal?.removeEventListener('abort', onAbort)
      },
    })
    this.held.set(reader, () => reader.close())
    if (signal?.aborted === true) onAbort()
    else signal?.addEventListener('abort', onAbort, { once: true })
    return reader
  }

  /**
   * Applies the changes atomically, as a new version. These errors leave the configuration unchanged:
   * @throws `invalid-argument` if a value fails validation, or `too-large` if a size limit is exceeded.
   * @throws `not-found` if a key to unset does not exist.
   * @throws `conflict` if `expectedVersion` does not match, or a staged release is in progress.
   * @throws `stale-token` if `fence` is no longer held.
   */
  async change(scope: string, change: ConfigChange, options: ConfigChangeOptions): Promise<ConfigDocument> {
    assertKnownOptions(change, ['set', 'unset', 'secret', 'instance'])
    assertAuthor(options)
    const set = Object.entries(change.set ?? {}).map(
      ([key, value]) => [checkedKey('key', key), jsonValue(key, value)] as const,
    )
    const unset = change.unset ?? []
    if (set.length === 0 && unset.length === 0)
      throw invalidArgument('change', change, 'an object with at least one value to set or unset')
    const { instance } = change
    if (instance !== undefined && scope === globalScope)
      throw invalidArgument(
        'instance',
        instance,
        "omitted for the global layer ('*'), which has no per-instance values",
      )
    const contentOf = (before: ConfigRecord) => {
      const stored = this.#storedValues(scope, before, new Map(set), change)
      return changedContent(before.stable, { set: stored, unset, instance })
    }
    return await this.#write(scope, options, newVersion({ kind: 'write' }, contentOf, options.release))
  }

  /**
   * Sets values in a new version. Throws the same errors as {@link change}.
   *
   * @example
   * ```ts
   * await althing.config.set('shop', { pageSize: 50 }, { author: 'ada', message: 'Longer pages' })
   * ```
   */
  async set(
    scope: string,
    values: Readonly<Record<string, unknown>>,
    options: ConfigChangeOptions & Pick<ConfigChange, 'instance' | 'secret'>,
  ): Promise<ConfigDocument> {
    assertAuthor(options)
    const { instance, secret } = options
    return await this.change(scope, { set: values, instance, secret }, options)
  }

  /** Removes keys in a new version. Throws the same errors as {@link change}. */
  async unset(
    scope: string,
    keys: readonly string[],
    options: ConfigChangeOptions & Pick<ConfigChange, 'instance'>,
  ): Promise<ConfigDocument> {
    assertAuthor(options)
    return await this.change(scope, { unset: keys, instance: options.instance }, options)
  }

  /**
   * Sets the scope's schema in a new version, or removes it if `undefined`. The current values must satisfy it.
   * Those that it marks `writeOnly` are encrypted, which needs a master key.
   */
  async setSchema(
    scope: string,
    schema: JsonSchema | StandardSchema | undefined,
    options: ConfigWriteOptions,
  ): Promise<ConfigDocument> {
    const stored = schema === undefined ? undefined : jsonSchemaFrom(schema)
    const sameValues = newVersion(
      { kind: 'schema' },
      (before) => this.#withSecretsSealed(scope, before.stable, before.schema),
      undefined,
    )
    return await this.#write(scope, options, async (before, signature) => {
      const { schema: _, ...rest } = before
      return await sameValues(stored === undefined ? rest : { ...rest, schema: stored }, signature)
    })
  }

  /**
   * Restores the values of an older version, as a new version.
   * @throws `not-found` if that version is no longer retained.
   */
  async rollback(scope: string, to: number, options: ConfigChangeOptions): Promise<ConfigDocument> {
    assertAuthor(options)
    options = callOptions(options, changeNames)
    const old = await this.#version(scope, to, options)
    const contentOf = ({ schema }: ConfigRecord) => this.#withSecretsSealed(scope, old, schema)
    return await this.#write(
      scope,
      options,
      newVersion({ kind: 'rollback', of: to }, contentOf, options.release),
    )
  }

  /**
   * Releases the staged version to more instances.
   * @throws `not-found` if no version is staged.
   */
  release(scope: string, release: ReleaseRequest, options: ConfigWriteOptions): Promise<ConfigDocument> {
    return this.#write(scope, options, widen(release))
  }

  /**
   * Releases the staged version to all instances.
   * @throws `not-found` if no version is staged.
   *
   * @example
   * ```ts
   * await althing.config.set('shop', { newCart: true }, { author: 'ada', release: { share: 10 } })
   * await althing.config.promote('shop', { author: 'ada' })
   * ```
   */
  promote(scope: string, options: ConfigWriteOptions): Promise<ConfigDocument> {
    return this.#write(scope, options, promote)
  }

  /**
   * Withdraws the staged version. All instances return to the stable values, under a new version number.
   * @throws `not-found` if no version is staged.
   */
  abort(scope: string, options: ConfigWriteOptions): Promise<ConfigDocument> {
    return this.#write(scope, options, abort)
  }

  /** Reads a scope's stable version, staged version and schema. */
  async get(scope: string, options: ReadConfigOptions = {}): Promise<ConfigDocument> {
    options = callOptions(options, revealNames)
    return await readOrLastKnown(
      options,
      async (call) => {
        const record = await readRecord(this.#openStore, scope, call)
        return shownDocument(scope, record ?? emptyRecord, this.#boxIfRevealing(options))
      },
      ({ latest }) => latest > 0,
    )
  }

  /** Returns the merged values that an instance would get now, and the layer that each comes from. */
  async effective(
    service: string,
    options: ReadConfigOptions & {
      readonly instance?: string
      readonly labels?: Readonly<Record<string, string>>
    } = {},
  ): Promise<EffectiveConfig> {
    options = callOptions(options, ['instance', 'labels', ...revealNames])
    registryName('service', service)
    const { instance = '', labels = {} } = options
    const found = await readOrLastKnown(
      options,
      (call) => Promise.all([globalScope, service].map((scope) => readRecord(this.#openStore, scope, call))),
      (records) => records.some(Boolean),
    )
    // Without an instance id, ignore staged versions, which only go to particular instances.
    const [global, serviceRecord] = instance === '' ? found.map(stableOnly) : found
    const chosen = chosenVersions(service, { global, service: serviceRecord }, { instance, labels })
    const box = this.#boxIfRevealing(options)
    const values = [...chosen.merged].map(
      ([key, { stored, place, layer }]) => [key, { ...shownValue(stored, place, box), layer }] as const,
    )
    return {
      service,
      ...(instance === '' ? {} : { instance }),
      version: chosen.service.version,
      globalVersion: chosen.global.version,
      values: Object.fromEntries(values),
      ...(found.stale && { stale: true }),
    }
  }

  /** Lists every scope that has a configuration, starting with the global one. */
  list(options: CallOptions = {}): Listing<ScopeSummary> {
    return listing(async () => {
      options = callOptions(options)
      const scopes = await readOrLastKnown(
        options,
        (call) => this.#scopes(call),
        ({ length }) => length > 0,
      )
      return scopes.stale ? scopes.map((each) => ({ ...each, stale: true })) : scopes
    })
  }

  async #scopes(options: CallOptions): Promise<readonly ScopeSummary[]> {
    const { kvs } = await readWholeRange(this.#openStore, currentRange, options)
    return kvs.map((kv) => summaryOf(scopeOfCurrentKey(kv.key), decodeRecord(kv.key, kv.value)))
  }

  /** Lists versions, newest first: up to `limit` (1 to 1,000, default 20), and only those below `before` if set. */
  history(
    scope: string,
    options: CallOptions & { readonly limit?: number; readonly before?: number } = {},
  ): Listing<HistoryItem> {
    return pagedListing(
      () => this.#history(scope, options),
      (page) => page,
      (page) =>
        page.length === 0 ? undefined : this.#history(scope, { ...options, before: page.at(-1)?.version }),
    )
  }

  async #history(
    scope: string,
    options: CallOptions & { readonly limit?: number; readonly before?: number },
  ): Promise<readonly HistoryItem[]> {
    options = callOptions(options, ['limit', 'before', ...callNames])
    const { limit = 20, before, ...call } = options
    const range = historyRange(scope)
    const end = before === undefined ? range.end : historyKey(scope, wholeNumber('before', before, 0))
    const request = {
      key: range.key,
      end,
      limit: wholeNumber('limit', limit, 1, 1_000),
      skipCount: true,
      order: 'descending',
    } as const
    const { kvs } = await this.#openStore.range(request, call)
    return kvs.map((kv) => historyItem(decodeHistoryEntry(kv.key, kv.value)))
  }

  /**
   * Reads one version with its values.
   * @throws `not-found` if it does not exist or is no longer retained.
   */
  async version(scope: string, version: number, options: ReadConfigOptions = {}): Promise<ConfigVersion> {
    options = callOptions(options, revealNames)
    return shownVersion(scope, await this.#version(scope, version, options), this.#boxIfRevealing(options))
  }

  /** Compares two versions. Version 0 is the empty configuration. */
  diff(scope: string, from: number, to: number, options: ReadConfigOptions = {}): Listing<ConfigDifference> {
    return listing(async () => {
      options = callOptions(options, revealNames)
      const [before, after] = await Promise.all(
        [from, to].map((version) => this.#version(scope, version, options)),
      )
      return shownDifferences(
        scope,
        before ?? emptyVersion,
        after ?? emptyVersion,
        this.#boxIfRevealing(options),
      )
    })
  }

  /** Lists live instances and the version that each runs, by service and id. The global scope covers all services. */
  instances(scope: string, options: CallOptions = {}): Listing<InstanceReport> {
    return listing(async () => {
      options = callOptions(options)
      const { kvs } = await readWholeRange(this.#openStore, instancesRange(scope), options)
      return kvs.flatMap((kv) => decodeReport(kv, checkedScope(scope)) ?? [])
    })
  }

  /** Re-encrypts the secrets of one scope, or of all, with the first master key. Safe to interrupt and repeat. */
  async rotateKeys(options: CallOptions & { readonly scope?: string } = {}): Promise<Rotation> {
    options = callOptions(options, ['scope', ...callNames])
    const { scope, ...call } = options
    if (!this.#parts.box.hasKeys)
      throw invalidArgument(
        'keys',
        'none',
        'at least one master key for secrets: set ALTHING_CONFIG_KEYS_FILE',
      )
    const scopes =
      scope === undefined ? (await this.#scopes(call)).map((each) => each.scope) : [checkedScope(scope)]
    const total = { resealed: 0, unchanged: 0 }
    for (const each of scopes) {
      const { resealed, unchanged } = await rotateScope(this.#openStore, this.#parts.box, each, call)
      total.resealed += resealed
      total.unchanged += unchanged
    }
    return total
  }

  /**
   * Deletes a scope and its history, and returns whether it existed. Readers keep their last values if their
   * schema rejects the result.
   */
  async remove(scope: string, options: WriteOptions = {}): Promise<boolean> {
    options = callOptions(options, writeNames)
    const then = [deleteKey(currentKey(scope)), { op: 'delete', ...historyRange(scope) } as const]
    return hasDeleted(await writeTxn(this.#openStore, { then }, options))
  }

  get #openStore(): Store {
    this.assertOpen()
    return this.store
  }

  async #write(scope: string, options: ConfigWriteOptions, step: ConfigStep): Promise<ConfigDocument> {
    this.assertOpen()
    assertAuthor(options)
    options = callOptions(options, changeNames)
    return shownDocument(scope, await writeConfig(this.#parts, checkedScope(scope), options, step))
  }

  async #version(scope: string, version: number, options: CallOptions): Promise<StoredVersion> {
    if (version === 0) return emptyVersion
    const key = historyKey(scope, wholeNumber('version', version, 0))
    const { signal, timeoutMs } = options
    const { kvs } = await this.#openStore.range({ key }, { signal, timeoutMs })
    if (kvs[0] !== undefined) return decodeHistoryEntry(key, kvs[0].value)
    throw refusal(
      'not-found',
      `version ${version} of the configuration of ${scope} does not exist or is no longer retained`,
      { version },
    )
  }

  /** Converts new values to their stored form. It encrypts those that are marked as secret, or were secret before. */
  #storedValues(
    scope: string,
    before: ConfigRecord,
    set: ReadonlyMap<string, JsonValue>,
    change: ConfigChange,
  ): Readonly<Record<string, StoredValue>> {
    const { instance } = change
    const secret = new Set(change.secret)
    for (const key of secret)
      if (!set.has(key)) throw invalidArgument('secret', key, 'one of the keys to set')
    const check = before.schema === undefined ? undefined : new JsonSchemaCheck(before.schema)
    const base = before.stable.values
    const old = layerOf(before.stable, instance)
    const isSealed = (key: string): boolean =>
      [old, base].some((layer) => Object.hasOwn(layer, key) && 'secret' in (layer[key] as StoredValue))
    const stored = [...set].map(([key, value]): [string, StoredValue] => {
      const isSecret = secret.has(key) || check?.isSecret(key) === true || isSealed(key)
      const place = { scope, key, instance }
      return [key, isSecret ? { secret: this.#parts.box.seal(place, value) } : { value }]
    })
    return Object.fromEntries(stored)
  }

  /** The content of a version, with the plain values encrypted that the schema marks as secrets. */
  #withSecretsSealed(scope: string, { values, instances }: StoredVersion, schema: ConfigRecord['schema']) {
    if (schema === undefined) return { values, instances }
    const check = new JsonSchemaCheck(schema)
    const sealed = (layer: StoredVersion['values'], instance?: string) =>
      mapValues(layer, (stored, key): StoredValue => {
        if (!('value' in stored && check.isSecret(key))) return stored
        return { secret: this.#parts.box.seal({ scope, key, instance }, stored.value) }
      })
    return { values: sealed(values), instances: mapValues(instances, sealed) }
  }

  #boxIfRevealing({ reveal }: ReadConfigOptions): SecretBox | undefined {
    return reveal === true ? this.#parts.box : undefined
  }
}

function stableOnly(record: ConfigRecord | undefined): ConfigRecord | undefined {
  if (record === undefined) return undefined
  const { staged: _, ...rest } = record
  return rest
}
