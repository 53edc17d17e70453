import type { ByteString } from '../../core/base/bytes.ts'
import type { StoreLimits } from '../../core/contracts/store.ts'
import type { Upload } from './blob-space.ts'
import { Draft, type Known } from './draft.ts'
import type { Extent } from './records.ts'

/** A file system change to commit. For a small file, it also carries the contents. */
export interface Submission<T = unknown> {
  readonly bytes?: Uint8Array | undefined
  /** Applies the change to a draft transaction. */
  change(draft: Draft, packed: Extent | undefined): T
}

export type Verdict = { readonly value: unknown } | { readonly error: unknown }

/** One transaction for many changes. */
export interface Batch {
  readonly draft: Draft
  /** Of the first so many changes; the others did not fit. */
  readonly verdicts: readonly Verdict[]
}

/** For the records of the pack and of the garbage. */
const operationsSpare = 2
const maxGarbageItemBytes = 64

/** Runs the changes one after the other, each on the result of those before. A change's place in the list is its slot in the pack. */
export function planBatch(
  known: Known,
  submissions: readonly Submission[],
  upload: Upload | undefined,
  limits: StoreLimits,
): Batch {
  const draft = new Draft(known)
  const verdicts: Verdict[] = []
  let bytes = 0
  for (const [slot, submission] of submissions.entries()) {
    const own = new Draft(known, draft)
    const verdict = verdictOf(own, () => {
      const length = submission.bytes?.length ?? 0
      if (upload === undefined || length === 0) return submission.change(own, undefined)
      const value = submission.change(own, { upload: upload.id, length, slot })
      upload.assertLive(own)
      return value
    })
    bytes += bytesOf(own)
    const fits =
      unionSize(draft.reads, own.reads) <= limits.txnOperationsMax &&
      unionSize(draft.writes, own.writes) + draft.cleared.length + own.cleared.length <=
        limits.txnOperationsMax - operationsSpare &&
      bytes <= Math.min(limits.valueBytesMax, limits.txnBytesMax / 2)
    if (!fits && slot > 0) break
    draft.absorb(own)
    verdicts.push(verdict)
  }
  return { draft, verdicts }
}

export function verdictOf(draft: Draft, change: (draft: Draft) => unknown): Verdict {
  try {
    return { value: change(draft) }
  } catch (error) {
    draft.undo()
    return { error }
  }
}

function unionSize(all: ReadonlyMap<ByteString, unknown>, more: ReadonlyMap<ByteString, unknown>): number {
  let { size } = all
  for (const key of more.keys()) if (!all.has(key)) size++
  return size
}

function bytesOf({ writes, garbage }: Draft): number {
  let bytes = (garbage.extents.length + garbage.directories.length) * maxGarbageItemBytes
  for (const [key, value] of writes) bytes += key.length + (value?.length ?? 0)
  return bytes
}
