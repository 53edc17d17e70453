// An actor method's result that does not fit into its commit is stored beforehand, in parts that expire. The call's
// receipt, by which a resend is answered, then holds a reference to the parts.
import { digestOf } from '../../../core/block/digest.ts'
import type { ActorKind } from '../actor-kind.ts'
import { actorLimits, type Request } from '../actor-parts.ts'
import { fitsBeside, type Size, Write } from '../storage/write.ts'
import { indexKeyOf, keepMsOf, keptKeyOf } from './kept-keys.ts'
import { erasedResult, receiptName } from './receipts.ts'

/** A shorter result is never split, since a reference is about as long. */
const shortChars = 128
const referencePrefix = '!{"parts":'
/** Generous allowances for a receipt's separators, and for the key and framing of the operation that stores it. */
const overheadBytes = { receipt: 8, operation: 512 }

interface Reference {
  readonly parts: readonly [name: string, count: number, bytes: number]
}

export function isReference(text: string): boolean {
  return text.startsWith(referencePrefix)
}

/** Returns the writes of the parts, or `undefined` if the result fits beside the changes in `write`. */
export function partsOfResult(
  kind: ActorKind,
  room: Size,
  write: Write,
  request: Request,
  json: string,
): { readonly parts: readonly Write[]; readonly reference: string } | undefined {
  // Fast path without encoding the result: it is far below the limit, and the write is at most half full.
  const surelyFits = 16 * json.length < room.receiptBytes && 2 * write.bytes < room.bytes
  if (json.length < shortChars || surelyFits) return undefined
  const result = Buffer.from(json)
  const isKept = keptKeyOf(kind, request) !== undefined
  // A receipt also has the call's name.
  const receiptBytes = result.length + Buffer.byteLength(receiptName(request)) + overheadBytes.receipt
  // A kept key stores the result a second time.
  const copies = isKept ? 2 : 1
  const size = { operations: 0, bytes: copies * (receiptBytes + overheadBytes.operation), receiptBytes }
  if (fitsBeside({ operations: 0, bytes: write.bytes, receiptBytes: 0 }, size, room)) return undefined
  const name = digestOf(receiptName(request))
  const partBytes = Math.floor(Math.min(room.receiptBytes, room.bytes / 2))
  const parts = Array.from({ length: Math.ceil(result.length / partBytes) }, (_, i) => {
    const part = new Write(write.actor)
    const key = `${kind.keys.results}${name}.${i}`
    part.put(key, result.subarray(i * partBytes, (i + 1) * partBytes))
    part.put(indexKeyOf(kind, request.id, key), new Uint8Array())
    part.isPart = true
    // A new owner remembers a receipt for its whole time again.
    part.keepMs = (isKept ? keepMsOf(kind, request) : 0) + 3 * actorLimits.receiptMs
    return part
  })
  const place: Reference = { parts: [name, parts.length, result.length] }
  return { parts, reference: `!${JSON.stringify(place)}` }
}

/** Reads the parts and joins them. An erasure replaces each part, which shows in the length. */
export async function joinedResult(
  { keys }: ActorKind,
  reference: string,
  read: (key: string) => Promise<Uint8Array | undefined>,
): Promise<string> {
  const [name, count, bytes] = (JSON.parse(reference.slice(1)) as Reference).parts
  const parts: Uint8Array[] = []
  for (let i = 0; i < count; i++) parts.push((await read(`${keys.results}${name}.${i}`)) ?? new Uint8Array())
  const result = Buffer.concat(parts)
  return result.length === bytes ? result.toString() : erasedResult
}
