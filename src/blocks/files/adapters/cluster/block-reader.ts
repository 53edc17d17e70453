import { AlthingError, asAlthingError } from '../../../../core/contracts/errors.ts'
import { ReedSolomon } from '../../../../protocols/erasure/reed-solomon.ts'
import { checkedChunks, chunkBytes, chunksIn } from '../checked-chunks.ts'
import type { BlockLink } from './block-link.ts'
import {
  allPieces,
  type BlockRecord,
  dataPieces,
  fileName,
  isCoded,
  parityPieces,
  type Piece,
  pieceBytes,
  pieceName,
  whole,
} from '../../server/block-record.ts'

/** Chunks in one request: 1 MiB. */
export const windowChunks = 16

const sameDistanceMs = 10

/** Failures that another copy would not mend. */
const lasting = new Set(['aborted', 'closed', 'permission-denied', 'unauthenticated'])

/** Reads any piece of a block: from a node that has it, or else from the other pieces. It gives out nothing that has not passed its checksum here. */
export class BlockReader {
  readonly #link: BlockLink
  readonly #self: number | undefined
  #code: ReedSolomon | undefined

  /** `self`: the node that reads, if it is one. */
  constructor(link: BlockLink, self?: number) {
    this.#link = link
    this.#self = self
  }

  /** Up to `count` chunks of a piece, from number `first` on. Rejects with `corrupt` where damage alone is in the way, and else with `unavailable`. */
  async read(
    record: BlockRecord,
    index: number,
    first: number,
    count: number,
    signal?: AbortSignal,
  ): Promise<Uint8Array[]> {
    const last = Math.min(first + count, chunksIn(pieceBytes(record.size, index)))
    if (last <= first) return []
    const failures: AlthingError[] = []
    const span = { record, first, count: last - first, signal, failures }
    const chunks = await this.#piece(span, index)
    if (chunks !== undefined) return chunks
    const isDamaged = failures.some(({ code }) => code === 'corrupt')
    if (!isDamaged || span.count === 1) throw unreadable(record, failures)
    // Each copy may be damaged in another chunk.
    const singly: Uint8Array[] = []
    for (let chunk = first; chunk < last; chunk++)
      singly.push(...(await this.read(record, index, chunk, 1, signal)))
    return singly
  }

  async #piece(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    if (index === whole) return await (isCoded(span.record) ? this.#joined(span) : this.#stored(span, whole))
    if (!isCoded(span.record)) return await this.#coded(span, index)
    return (await this.#stored(span, index)) ?? (await this.#rebuilt(span, index))
  }

  async #stored(
    { record, first, count, signal, failures }: Span,
    index: number,
  ): Promise<Uint8Array[] | undefined> {
    const bytes = Math.min(count * chunkBytes, pieceBytes(record.size, index) - first * chunkBytes)
    for (const piece of this.#inOrder(record.pieces.filter((each) => each.index === index))) {
      try {
        const request = { verb: 'read', file: fileName(record.id, piece), first, bytes } as const
        const framed = await this.#link.call(piece.node, request, { signal })
        return checkedChunks(pieceName(record.id, index), first, framed as Uint8Array, bytes)
      } catch (cause) {
        const error = asAlthingError(cause)
        if (lasting.has(error.code)) throw error
        if (error.code === 'unavailable' || error.code === 'timeout') this.#link.shun(piece.node)
        failures.push(error)
      }
    }
    return undefined
  }

  /** Chunks of the block, from its data pieces. */
  async #joined(span: Span): Promise<Uint8Array[] | undefined> {
    const { record, first, count } = span
    const perPiece = chunksIn(pieceBytes(record.size, 0))
    const chunks: Uint8Array[] = []
    while (chunks.length < count) {
      const at = first + chunks.length
      const part = {
        ...span,
        first: at % perPiece,
        count: Math.min(count - chunks.length, perPiece - (at % perPiece)),
      }
      const found = await this.#piece(part, Math.floor(at / perPiece))
      if (found === undefined) return undefined
      chunks.push(...found)
    }
    return chunks.map((chunk, i) => chunk.subarray(0, record.size - (first + i) * chunkBytes))
  }

  /** Chunks of a coded piece, from the whole copies. */
  async #coded(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    const { record, first, count } = span
    const sixth = async (data: number): Promise<Uint8Array | undefined> => {
      const from = data * chunksIn(pieceBytes(record.size, 0)) + first
      const stored = Math.min(count, chunksIn(record.size) - from)
      const chunks = stored <= 0 ? [] : await this.#stored({ ...span, first: from, count: stored }, whole)
      return chunks && Buffer.concat([...chunks, new Uint8Array(1)], count * chunkBytes)
    }
    const wanted = index < dataPieces ? [index] : Array.from({ length: dataPieces }, (_, data) => data)
    const data = await Promise.all(wanted.map(sixth))
    if (data.includes(undefined)) return undefined
    return cut(index < dataPieces ? (data[0] as Uint8Array) : this.#rebuild(data, index))
  }

  /** Chunks of a coded piece, from any six others. */
  async #rebuilt(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    const candidates = [...new Set(this.#inOrder(span.record.pieces).map((piece) => piece.index))].filter(
      (each) => each !== index,
    )
    const found = Array.from<Uint8Array | undefined>({ length: allPieces })
    const fetchOne = async (): Promise<boolean> => {
      for (let other = candidates.shift(); other !== undefined; other = candidates.shift()) {
        const chunks = await this.#stored(span, other)
        if (chunks === undefined) continue
        found[other] = Buffer.concat(chunks)
        return true
      }
      return false
    }
    const fetched = await Promise.all(Array.from({ length: dataPieces }, fetchOne))
    return fetched.includes(false) ? undefined : cut(this.#rebuild(found, index))
  }

  #rebuild(pieces: readonly (Uint8Array | undefined)[], index: number): Uint8Array {
    this.#code ??= new ReedSolomon(dataPieces, parityPieces)
    return this.#code.rebuild(
      Array.from({ length: allPieces }, (_, i) => pieces[i]),
      [index],
    )[0] as Uint8Array
  }

  #inOrder(pieces: readonly Piece[]): Piece[] {
    const { shunned } = this.#link
    const cost = ({ node, isDamaged }: Piece): number =>
      (shunned.includes(node) ? 4 : 0) + (isDamaged === true ? 2 : 0) + (node === this.#self ? 0 : 1)
    // Nodes that are about equally near stay in the order of the record, which differs from block to block.
    const distance = ({ node }: Piece): number =>
      Math.floor(Math.min(this.#link.distanceMs(node), 10_000) / sameDistanceMs)
    return pieces.toSorted((a, b) => cost(a) - cost(b) || distance(a) - distance(b))
  }
}

interface Span {
  readonly record: BlockRecord
  readonly first: number
  readonly count: number
  readonly signal: AbortSignal | undefined
  /** Why nodes have not given what they were asked for. */
  readonly failures: AlthingError[]
}

function cut(bytes: Uint8Array): Uint8Array[] {
  return Array.from({ length: chunksIn(bytes.byteLength) }, (_, i) =>
    bytes.subarray(i * chunkBytes, (i + 1) * chunkBytes),
  )
}

function unreadable({ id }: BlockRecord, failures: readonly AlthingError[]): AlthingError {
  const isLost = failures.every(({ code }) => code === 'corrupt' || code === 'not-found')
  const reasons = [...new Set(failures.map(({ message }) => message))].slice(0, 4).join('; ')
  return new AlthingError(isLost ? 'corrupt' : 'unavailable', `block ${id} cannot be read: ${reasons}`, {
    cause: failures[0],
  })
}
