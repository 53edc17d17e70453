import { BTree, type Packing } from '../base/btree.ts'
import { type ByteString, byteStringFromBytes, bytesFromByteString } from '../base/bytes.ts'
import { BinaryReader, BinaryWriter } from '../contracts/binary.ts'
import type { KeyValue } from '../contracts/store.ts'

/** With fewer keys a full garbage collection is short, and reads are spared the unpacking. */
export const packedFromKeys = 50_000
/** Larger values stay outside the JavaScript heap, whose size is limited. */
export const packedValueBytesMax = 512

/**
 * A version as objects is three for the garbage collector to trace, and a block of memory to account for. As a string it is one, with nothing to trace.
 * The form never leaves the tree, so copies of a store may differ in what they have packed.
 */
const packing: Packing<ByteString, KeyValue> = {
  pack(kv, size) {
    if (size < packedFromKeys || kv.value.byteLength > packedValueBytesMax) return kv
    const writer = new BinaryWriter(40 + kv.value.byteLength)
    writer.uint(kv.createRevision)
    writer.uint(kv.modRevision)
    writer.uint(kv.version)
    writer.uint(kv.lease)
    writer.bytes(kv.value)
    return byteStringFromBytes(writer.finish())
  },
  unpack(packed, key, isLeaving) {
    // A view would keep a whole slab of Node's buffer pool alive for as long as the history has it.
    const reader = new BinaryReader(bytesFromByteString(packed), 'a version', isLeaving ? 'copies' : 'views')
    const createRevision = reader.uint()
    const modRevision = reader.uint()
    const version = reader.uint()
    const lease = reader.uint()
    return { key, value: reader.value(), createRevision, modRevision, version, lease }
  },
}

/** The newest version of each key. */
export function newVersionTree(): BTree<ByteString, KeyValue> {
  return new BTree(packing)
}
