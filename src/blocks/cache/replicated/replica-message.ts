// The messages between the members of a replicated cache. Members compare two-level hash trees from the top down, and
// then exchange the entries that differ.
import * as form from '../../../core/contracts/binary-format.ts'
import type { HybridTimestamp } from '../../../protocols/clocks/hybrid-clock.ts'
import type { Entry } from './entry.ts'
import { fanOut } from '../../../protocols/convergent/hash-tree.ts'

export type ReplicaMessage =
  /** The upper nodes of the sender's hash tree. */
  | { readonly kind: 'tops'; readonly hashes: readonly bigint[] }
  /** The leaves below one of those nodes. */
  | { readonly kind: 'leaves'; readonly top: number; readonly hashes: readonly bigint[] }
  /** All keys of a leaf, each with the hash of its versions. */
  | { readonly kind: 'keys'; readonly leaf: number; readonly keys: ReadonlyMap<string, bigint> }
  | Entries

export interface Entries {
  readonly kind: 'entries'
  readonly entries: ReadonlyMap<string, Entry>
  /** The sender asks for the receiver's entries of these keys. */
  readonly wanted: readonly string[]
  /** If above 0, a request number. The receiver returns it in `answers`, whether or not it has the entries. */
  readonly asks: number
  readonly answers: number
}

export interface ReplicaFrame {
  /** The sender's time, or 0n if it has none yet. */
  readonly now: HybridTimestamp
  /** Everything written up to this time is gone. */
  readonly floor: HybridTimestamp
  readonly message: ReplicaMessage
}

const { checked, list, map, record, text, uint } = form
const uint64 = form.bigUint(64)
const hashes: form.Format<readonly bigint[]> = {
  write: (writer, all) => all.forEach((hash) => writer.bigUint(hash)),
  read: (reader) => Array.from({ length: fanOut }, () => uint64.read(reader)),
}
const placeBelow = (end: number) => checked(uint, (index) => index < end, 'names a place outside of the tree')
const version = record({ writer: text, stamp: uint64, text: form.optional(text) })
const entry = checked(
  record({
    seen: map(uint64),
    versions: checked(list(version), ({ length }) => length > 0, 'has an entry without a version'),
  }),
  ({ seen, versions }) => versions.every(({ writer, stamp }) => (seen.get(writer) ?? 0n) >= stamp),
  'has a version that its clock does not know',
) as form.Format<Entry>

const frameFormat: form.Format<ReplicaFrame> = record({
  now: uint64,
  floor: uint64,
  message: form.union('kind', {
    tops: record({ hashes }),
    leaves: record({ top: placeBelow(fanOut), hashes }),
    keys: record({ leaf: placeBelow(fanOut * fanOut), keys: map(uint64) }),
    entries: record({ asks: uint, answers: uint, wanted: list(text), entries: map(entry) }),
  }),
})

export function encodeReplicaFrame(frame: ReplicaFrame): Uint8Array {
  return form.encode(frameFormat, frame)
}

/** Throws `corrupt` for a malformed frame. */
export function decodeReplicaFrame(bytes: Uint8Array): ReplicaFrame {
  return form.decode(frameFormat, bytes, 'a message of a replicated cache')
}
