import { detached } from '../../core/base/async-context.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Pack, Span } from './records.ts'

export interface PackSource {
  record(upload: string): Promise<Pack | undefined>
  bytes(blob: string, span: Span): Promise<Uint8Array>
}

interface Wanted extends Span {
  readonly slot: number
  readonly done: PromiseWithResolvers<Uint8Array | undefined>
}

/** A gap of up to this size between two files is cheaper to fetch than a second request. */
const maxGapBytes = 256 * 1_024

/**
 * Coalesces reads of a pack: one blob with small files that were written, and are often read, together. Reads that
 * arrive while its record is fetched share that record and the requests for bytes. An older record is safe, since a
 * pack never gains slots and a blob never changes.
 */
export class PackReads {
  readonly #source: PackSource
  readonly #gathering = new Map<string, Wanted[]>()

  constructor(source: PackSource) {
    this.#source = source
  }

  /** Resolves to `undefined` if the pack has changed or is damaged. The caller then reads its slot on its own. */
  read(upload: string, slot: number, span: Span): Promise<Uint8Array | undefined> {
    const wanted: Wanted = { ...span, slot, done: Promise.withResolvers() }
    const others = this.#gathering.get(upload)
    if (others === undefined) void detached(() => this.#serve(upload, [wanted]))
    else others.push(wanted)
    return wanted.done.promise
  }

  async #serve(upload: string, all: Wanted[]): Promise<void> {
    this.#gathering.set(upload, all)
    try {
      const pack = await this.#source.record(upload).finally(() => this.#gathering.delete(upload))
      if (pack !== undefined) await Promise.all(runsOf(pack, all).map((run) => this.#fetch(pack.blob, run)))
      for (const { done } of all) done.resolve(undefined)
    } catch (error) {
      for (const { done } of all) done.reject(error)
    }
  }

  async #fetch(blob: string, { start, end, parts }: Run): Promise<void> {
    try {
      const bytes = await this.#source.bytes(blob, { start, end })
      // Copy the bytes, since each reader may keep or change its own.
      for (const part of parts)
        part.done.resolve(
          parts.length === 1 ? bytes : new Uint8Array(bytes.subarray(part.start - start, part.end - start)),
        )
    } catch (error) {
      if (isAlthingError(error) && error.code !== 'corrupt') for (const { done } of parts) done.reject(error)
    }
  }
}

/** One request for adjacent reads. All offsets are relative to the blob. */
interface Run {
  readonly start: number
  end: number
  readonly parts: Wanted[]
}

function runsOf({ slots }: Pack, all: readonly Wanted[]): Run[] {
  const offsets = [0]
  for (const { length } of slots) offsets.push((offsets.at(-1) ?? 0) + length)
  const placed = all.flatMap((wanted) => {
    const offset = offsets[wanted.slot] ?? 0
    const isThere = slots[wanted.slot]?.isFree === false
    return isThere ? [{ ...wanted, start: offset + wanted.start, end: offset + wanted.end }] : []
  })
  const runs: Run[] = []
  for (const part of placed.sort((a, b) => a.start - b.start)) {
    const last = runs.at(-1)
    if (last === undefined || part.start > last.end + maxGapBytes)
      runs.push({ start: part.start, end: part.end, parts: [part] })
    else {
      last.end = Math.max(last.end, part.end)
      last.parts.push(part)
    }
  }
  return runs
}
