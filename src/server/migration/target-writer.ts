import { kvsOf } from '../../core/block/key-operations.ts'
import { AlthingError, refusal } from '../../core/contracts/errors.ts'
import type { Operation, Store, TxnReply, TxnRequest } from '../../core/contracts/store.ts'
import type { World } from '../../core/contracts/world.ts'
import { equalBytes } from '../../core/base/bytes.ts'
import { inChunks } from '../../core/messages/in-chunks.ts'
import { decodeMarker, encodeMarker, markerKey, type TargetMarker, markerIs } from './marker.ts'
import { patiently } from './patiently.ts'

export type Change = Extract<Operation, { op: 'put' | 'delete' }>

/** With the marker's put added, a transaction still fits the limits of every engine. */
export const maxChanges = 100
const maxBytes = 1024 * 1024

export interface TargetWriterOptions {
  readonly store: Store
  readonly world: Pick<World, 'clock' | 'timers' | 'random'>
  readonly signal?: AbortSignal
}

/**
 * Writes a migration's changes to the new store exactly once, on any engine. Each transaction advances the marker, so
 * a late or repeated one finds another state and changes nothing.
 */
export class TargetWriter {
  readonly #options: TargetWriterOptions
  #marker: TargetMarker

  constructor(options: TargetWriterOptions, marker: TargetMarker) {
    this.#options = options
    this.#marker = marker
  }

  get marker(): TargetMarker {
    return this.#marker
  }

  /** Applies changes to distinct keys, and saves `progress` with the last. `conflict`: another run took over. */
  async write(
    changes: readonly Change[],
    progress: Pick<TargetMarker, 'phase' | 'revision' | 'cursor'>,
  ): Promise<void> {
    const pieces = split(changes)
    for (const [at, piece] of pieces.entries()) {
      const isLast = at === pieces.length - 1
      await this.#transact(piece, isLast ? progress : {})
    }
  }

  /** Ends the migration by removing the marker. */
  async end(): Promise<void> {
    const { store, world, signal } = this.#options
    const compare = [markerIs(this.#marker)]
    await patiently(world, signal, () => store.txn({ compare, then: [{ op: 'delete', key: markerKey }] }))
  }

  async #transact(changes: readonly Change[], progress: Partial<TargetMarker>): Promise<void> {
    const { store, world, signal } = this.#options
    const next = { ...this.#marker, ...progress, sequence: this.#marker.sequence + 1 }
    const compare = [markerIs(this.#marker)]
    const after = encodeMarker(next)
    await patiently(world, signal, async () => {
      const reply = await commit(store, {
        compare,
        then: [...changes, { op: 'put', key: markerKey, value: after }],
        else: [{ op: 'range', key: markerKey }],
      })
      if (reply.succeeded) return
      const value = kvsOf(reply)[0]?.value
      // An earlier attempt has already been applied.
      if (value !== undefined && equalBytes(value, after)) return
      throw takenOver(value)
    })
    this.#marker = next
  }
}

/** A cluster needs a wide transaction for etcd's largest values. Other engines refuse those. */
function commit(store: Store & { wideTxn?: Store['txn'] }, request: TxnRequest): Promise<TxnReply> {
  const isLarge = request.then?.some((each) => each.op === 'put' && each.value.length > maxBytes) === true
  return isLarge && store.wideTxn !== undefined ? store.wideTxn(request) : store.txn(request)
}

/** Splits changes into pieces that each fit one transaction. An empty list gives one empty piece. */
export function split(changes: readonly Change[]): readonly (readonly Change[])[] {
  const bytesOf = (change: Change) => change.key.length + (change.op === 'put' ? change.value.byteLength : 0)
  return changes.length === 0
    ? [[]]
    : [...inChunks(changes, bytesOf, { maxCount: maxChanges, bytesMax: maxBytes })]
}

function takenOver(value: Uint8Array | undefined): AlthingError {
  const marker = value === undefined ? undefined : decodeMarker(value)
  const who = marker?.role === 'target' ? `run ${marker.run}` : 'someone else'
  return refusal('conflict', `${who} has taken over this migration`)
}
