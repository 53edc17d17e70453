// An item of an actor's list that exceeds one store value is stored in parts, before its call commits. The item's own
// key then holds a reference, which starts with `!` and so is not valid JSON.
import { textFromBytes } from '../../../core/base/bytes.ts'
import { sortable } from '../actor-keys.ts'
import { roomOf, Write } from '../storage/write.ts'
import type { Draft } from './draft.ts'

/** Twice a workflow's largest result, which leaves room for what an actor wraps around it. */
export const maxLargeBytes = 32 * 1024 * 1024

const mark = '!'

/** Parses a reference: the number of parts, and the item's size. Returns `undefined` for an ordinary item. */
export function referenceIn(value: Uint8Array): { count: number; bytes: number } | undefined {
  if (value[0] !== mark.charCodeAt(0)) return undefined
  const [count, bytes] = JSON.parse(textFromBytes(value).slice(1)) as [number, number]
  return { count, bytes }
}

/** Adds the parts to `write`, under keys that begin with `root`. Returns the reference. */
export function putParts({ silo }: Draft, write: Write, root: string, value: Uint8Array): Uint8Array {
  const partBytes = Math.floor(Math.min(silo.limits.valueBytesMax, roomOf(silo.limits).bytes / 2))
  const count = Math.ceil(value.length / partBytes)
  for (let i = 0; i < count; i++) {
    const part = new Write(write.actor)
    part.put(root + sortable(i), value.subarray(i * partBytes, (i + 1) * partBytes))
    part.isPart = true
    ;(write.parts ??= []).push(part)
  }
  return Buffer.from(mark + JSON.stringify([count, value.length]))
}

/** Returns `undefined` if another method has deleted the item meanwhile. */
export async function joinParts(
  draft: Draft,
  root: string,
  { count, bytes }: { count: number; bytes: number },
): Promise<Uint8Array | undefined> {
  const kvs = await draft.read({ key: root, end: root + sortable(count) })
  const whole = Buffer.concat(kvs.map(({ value }) => value))
  return whole.length === bytes ? whole : undefined
}
