import type { StoreParts } from '../../core/block/store-parts.ts'
import { invalidArgument, refusal } from '../../core/contracts/errors.ts'
import {
  limitsOf,
  type CallOptions,
  type Operation,
  type Store,
  type TxnReply,
} from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { type Fence, fencedTxn } from '../../core/block/fencing.ts'
import { putJson, readKeys, writtenAt } from '../../core/block/key-operations.ts'
import { randomId, shortText } from '../../core/block/names.ts'
import { readWholeRange } from '../../core/block/range-pages.ts'
import { assertGlobalFits, assertServiceFits } from './config-check.ts'
import {
  type ConfigRecord,
  currentKey,
  currentRange,
  decodeRecord,
  emptyVersion,
  globalScope,
  type HistoryEntry,
  historyKey,
  historyRange,
  scopeOfCurrentKey,
  type StoredVersion,
} from './config-record.ts'
import type { SecretBox } from './secret-box.ts'
import type { StandardSchema } from '../../core/schemas/standard-schema.ts'

/** Who changes a configuration, why, and on what condition. */
export interface ConfigWriteOptions extends CallOptions {
  /** The author to record in the history, 1 to 128 characters. */
  readonly author: string
  /** The reason to record in the history, up to 1,024 characters. Default: empty. */
  readonly message?: string
  /** Fails with `conflict` unless this is the latest version, staged or not (0 if none). Default: no check. */
  readonly expectedVersion?: number
  /** Fails the write with `stale-token` unless the lock or leadership behind this fence is still held. */
  readonly fence?: Fence
  /** Validates the merged values, in addition to the stored schema. */
  readonly schema?: StandardSchema
}

export interface WriterParts extends StoreParts {
  readonly box: SecretBox
  /** The number of versions to keep, if this process sets one. */
  readonly maxHistory: number | undefined
}

/** The result of a step: the scope's new record, and the history entries to write with it. */
export interface NextRecord {
  readonly record: ConfigRecord
  readonly entries: readonly HistoryEntry[]
  /** The versions that readers may run after this step, which must therefore pass the schema. */
  readonly toCheck: readonly StoredVersion[]
}

/** The author, reason and time that a step records. */
export interface Signature {
  readonly author: string
  readonly message: string
  readonly atMs: number
}

export type ConfigStep = (before: ConfigRecord, signature: Signature) => NextRecord | Promise<NextRecord>

/** The scope's record and the global one as a write has read them, with the revisions that its commit compares. */
interface CurrentRecords {
  readonly record: ConfigRecord | undefined
  readonly modRevision: number
  readonly global: ConfigRecord | undefined
  readonly globalModRevision: number
}

export const defaultMaxHistory = 100
const maxAttempts = 20
/** Leaves room for two versions, the schema and the release steps in a value of 1 MiB. */
const maxVersionChars = 262_144
const maxInstances = 1_000

/**
 * Applies one step to a scope's record and its history in one transaction, and retries if another writer came first.
 * It validates the resulting merged values, and commits only if the layers that it validated are unchanged.
 */
export async function writeConfig(
  parts: WriterParts,
  scope: string,
  options: ConfigWriteOptions,
  step: ConfigStep,
): Promise<ConfigRecord> {
  const { store, world } = parts
  const signature = signatureOf(world, options)
  const call = callOf(options)
  for (let attempt = 0; attempt < maxAttempts; attempt++) {
    const current = await readForWrite(store, scope, call)
    const before = current.record ?? newRecord(world)
    assertExpected(scope, before, options.expectedVersion)
    const next = await step(before, signature)
    await assertValid(parts, scope, next, current, options)
    const reply = await commit(parts, scope, next, current, options)
    if (reply.succeeded) return next.record
  }
  throw refusal(
    'conflict',
    `could not update the configuration of ${scope}: all ${maxAttempts} attempts conflicted with other writers; try again`,
  )
}

export async function readRecord(
  store: Store,
  scope: string,
  options?: CallOptions,
): Promise<ConfigRecord | undefined> {
  const key = currentKey(scope)
  const { kvs } = await store.range({ key }, options)
  return kvs[0] === undefined ? undefined : decodeRecord(key, kvs[0].value)
}

async function readForWrite(store: Store, scope: string, options: CallOptions): Promise<CurrentRecords> {
  const [record, global] = await readKeys(store, [currentKey(scope), currentKey(globalScope)], options)
  return {
    record: record && decodeRecord(record.key, record.value),
    modRevision: record?.modRevision ?? 0,
    global: global && decodeRecord(global.key, global.value),
    globalModRevision: global?.modRevision ?? 0,
  }
}

function newRecord(world: World): ConfigRecord {
  return { lineage: randomId(world), latest: 0, stable: emptyVersion }
}

/** Throws `invalid-argument` unless there is an author, even if an untyped caller omitted the options. */
export function assertAuthor(options: ConfigWriteOptions | undefined): void {
  const author = options?.author
  if (typeof author !== 'string' || author.length === 0 || author.length > 128)
    throw invalidArgument('author', author, 'the name of the author, 1..128 characters')
}

function signatureOf(world: World, { author, message = '' }: ConfigWriteOptions): Signature {
  return { author, message: shortText('message', message, 1_024) ?? '', atMs: world.clock.wallMs() }
}

function callOf({ signal, timeoutMs }: CallOptions): CallOptions {
  return { signal, timeoutMs }
}

function assertExpected(scope: string, { latest }: ConfigRecord, expected: number | undefined): void {
  if (expected === undefined || expected === latest) return
  throw refusal(
    'conflict',
    `the configuration of ${scope} is at version ${latest}, not ${expected}: someone has changed it`,
    { version: latest, expected },
  )
}

async function assertValid(
  parts: WriterParts,
  scope: string,
  next: NextRecord,
  current: CurrentRecords,
  options: ConfigWriteOptions,
): Promise<void> {
  const checks = { box: parts.box, schema: options.schema }
  for (const version of next.toCheck) {
    const { length } = JSON.stringify(version)
    if (length > maxVersionChars)
      throw refusal(
        'too-large',
        `the configuration of ${scope} would have ${length} characters, more than ${maxVersionChars}`,
      )
    const instances = Object.keys(version.instances).length
    if (instances > maxInstances)
      throw refusal('too-large', `${instances} instances would have overrides, more than ${maxInstances}`)
    if (scope === globalScope) {
      await assertGlobalFits(version, next.record.schema, checks)
      await assertAllServicesFit(parts, { ...next.record, stable: version }, callOf(options))
    } else await assertServiceFits(scope, version, next.record.schema, current.global, checks)
  }
}

/** Validates every service against a new global layer. A service that changes meanwhile is left to its readers. */
async function assertAllServicesFit(
  { store, box }: WriterParts,
  global: ConfigRecord,
  options: CallOptions,
): Promise<void> {
  const { kvs } = await readWholeRange(store, currentRange, options)
  const { staged: _, ...stableOnly } = global
  for (const kv of kvs) {
    const service = scopeOfCurrentKey(kv.key)
    if (service === globalScope) continue
    const { stable, staged, schema } = decodeRecord(kv.key, kv.value)
    for (const version of [stable, ...(staged === undefined ? [] : [staged.version])])
      await assertServiceFits(service, version, schema, stableOnly, { box })
  }
}

async function commit(
  parts: WriterParts,
  scope: string,
  next: NextRecord,
  current: CurrentRecords,
  options: ConfigWriteOptions,
): Promise<TxnReply> {
  const { store, maxHistory = next.record.maxHistory } = parts
  const key = currentKey(scope)
  const oldest = historyKey(scope, Math.max(0, next.record.latest - (maxHistory ?? defaultMaxHistory) + 1))
  const then: Operation[] = [
    putJson(key, { ...next.record, maxHistory }),
    ...next.entries.map((entry) => putJson(historyKey(scope, entry.version), entry)),
    { op: 'delete', key: historyRange(scope).key, end: oldest },
  ]
  const { valueBytesMax } = limitsOf(store.capabilities)
  for (const operation of then)
    if (operation.op === 'put' && operation.value.length > valueBytesMax)
      throw refusal(
        'too-large',
        `the configuration of ${scope} is too large for this store (${valueBytesMax} bytes)`,
      )
  const compare = [
    writtenAt(key, current.modRevision),
    ...(scope === globalScope ? [] : [writtenAt(currentKey(globalScope), current.globalModRevision)]),
  ]
  const request = { compare, then }
  if (options.fence === undefined) return await store.txn(request, callOf(options))
  return await fencedTxn(store, options.fence, request, callOf(options))
}
