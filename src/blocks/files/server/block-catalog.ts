import { prefixRange, textFromBytes } from '../../../core/base/bytes.ts'
import type { BlockSettings } from '../../../core/contracts/block-admin.ts'
import { blobsPrefix } from '../../../core/contracts/file-marks.ts'
import type { KeyValue } from '../../../core/contracts/store.ts'
import { caughtUp } from '../../../cluster/replication/replicated-group.ts'
import type { StoreHost } from '../../../cluster/store/store-host.ts'
import { allUnder } from '../../../cluster/node/system-store.ts'
import { blobKeys, blockIdForm, type BlockRecord } from './block-record.ts'
import { blockDefaults, checkBlockSettings } from './block-settings.ts'

export interface BlockEntry {
  readonly record: BlockRecord
  readonly modRevision: number
}

/** The blocks that exist, as this node's copy of group 1 says. Clients write these keys, so one that is not of its form is passed over. */
export class BlockCatalog {
  readonly #host: StoreHost
  readonly #parsed = new WeakMap<KeyValue, BlockEntry | undefined>()

  constructor(host: StoreHost) {
    this.#host = host
  }

  /** The cluster has had a blob. Until then nothing is looked after. */
  get isInUse(): boolean {
    return this.#host.model.range({ ...prefixRange(blobsPrefix), countOnly: true }).count > 0
  }

  get settings(): BlockSettings {
    return settingsFrom(this.json(blobKeys.settings))
  }

  get all(): BlockEntry[] {
    return this.under(blobKeys.block('')).flatMap((kv) => this.#entryOf(kv) ?? [])
  }

  block(id: string): BlockEntry | undefined {
    const kv = this.kv(blobKeys.block(id))
    return kv && this.#entryOf(kv)
  }

  kv(key: string): KeyValue | undefined {
    return this.#host.model.range({ key }).kvs[0]
  }

  json(key: string): unknown {
    const kv = this.kv(key)
    return kv && jsonOf(kv)
  }

  under(prefix: string): KeyValue[] {
    return allUnder(this.#host, prefix)
  }

  /** Resolves once this copy has all that was acknowledged before the call. */
  catchUp(): Promise<void> {
    return caughtUp(this.#host.group)
  }

  #entryOf(kv: KeyValue): BlockEntry | undefined {
    if (!this.#parsed.has(kv)) {
      const record = jsonOf(kv)
      const isFit = isBlockRecord(record) && kv.key === blobKeys.block(record.id)
      this.#parsed.set(kv, isFit ? { record, modRevision: kv.modRevision } : undefined)
    }
    return this.#parsed.get(kv)
  }
}

export function settingsFrom(stored: unknown): BlockSettings {
  try {
    return { ...blockDefaults, ...checkBlockSettings(stored ?? {}) }
  } catch {
    return blockDefaults
  }
}

/** `undefined` where it is no JSON. */
export function jsonOf({ value }: KeyValue): unknown {
  try {
    return JSON.parse(textFromBytes(value))
  } catch {
    return undefined
  }
}

export function isBlockRecord(value: unknown): value is BlockRecord {
  const { id = '', size = 0, pieces } = (value ?? {}) as Partial<BlockRecord>
  const isWhole = (number: unknown): boolean => Number.isSafeInteger(number)
  return (
    typeof id === 'string' &&
    blockIdForm.test(id) &&
    isWhole(size) &&
    size > 0 &&
    Array.isArray(pieces) &&
    (pieces as BlockRecord['pieces']).every((piece) =>
      [piece?.node, piece?.index, piece?.generation].every(isWhole),
    )
  )
}
