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

/** The number of chunks in one request: 1 MiB. */
export const windowChunks = 16

/** Nodes whose distances round to the same multiple of this count as equally near. */
const sameDistanceMs = 10

/** Failures that trying another replica would not fix. */
const permanentCodes = new Set(['aborted', 'closed', 'permission-denied', 'unauthenticated'])

// Reads a block from a cluster's nodes, and verifies every checksum. A block is stored in pieces: either whole
// replicas, or six data and three parity pieces. A piece that no node can serve is rebuilt from the others.
export class BlockReader {
  readonly #link: BlockLink
  readonly #self: number | undefined
  #code: ReedSolomon | undefined

  /** `self` is the id of the reading node, if the reader is a node. */
  constructor(link: BlockLink, self?: number) {
    this.#link = link
    this.#self = self
  }

  // Reads up to `count` chunks, from chunk `first` on. `index` is the number of an erasure-coded piece, or `whole`
  // for the block's own bytes. Rejects with `corrupt` if the data is lost, or else with `unavailable`.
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
    // Read chunk by chunk, since each replica may be damaged in a different one.
    const singly: Uint8Array[] = []
    for (let chunk = first; chunk < last; chunk++)
      singly.push(...(await this.read(record, index, chunk, 1, signal)))
    return singly
  }

  /** Reads the wanted form of the block from the form that is stored. Resolves to `undefined` if that fails. */
  async #piece(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    if (index === whole)
      return await (isCoded(span.record) ? this.#readFromDataPieces(span) : this.#readStored(span, whole))
    if (!isCoded(span.record)) return await this.#encodePiece(span, index)
    return (await this.#readStored(span, index)) ?? (await this.#rebuildPiece(span, index))
  }

  async #readStored(
    { record, first, count, signal, failures }: Span,
    index: number,
  ): Promise<Uint8Array[] | undefined> {
    const bytes = Math.min(count * chunkBytes, pieceBytes(record.size, index) - first * chunkBytes)
    for (const piece of this.#byPreference(record.pieces.filter((each) => each.index === index))) {
      try {
        const request = { verb: 'read', file: fileName(record.id, piece), first, bytes } as const
        const framed = await this.#link.call(piece.node, request, { signal })
        return checkedChunks(pieceName(record.id, index), first, framed as Uint8Array, bytes)
      } catch (cause) {
        const error = asAlthingError(cause)
        if (permanentCodes.has(error.code)) throw error
        if (error.code === 'unavailable' || error.code === 'timeout') this.#link.shun(piece.node)
        failures.push(error)
      }
    }
    return undefined
  }

  /** Reads chunks of an erasure-coded block from its data pieces. */
  async #readFromDataPieces(span: Span): Promise<Uint8Array[] | undefined> {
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
      const chunksOfPiece = await this.#piece(part, Math.floor(at / perPiece))
      if (chunksOfPiece === undefined) return undefined
      chunks.push(...chunksOfPiece)
    }
    return chunks.map((chunk, i) => chunk.subarray(0, record.size - (first + i) * chunkBytes))
  }

  /** Computes chunks of an erasure-coded piece from the whole replicas. */
  async #encodePiece(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    const { record, first, count } = span
    const readDataPiece = async (data: number): Promise<Uint8Array | undefined> => {
      const from = data * chunksIn(pieceBytes(record.size, 0)) + first
      const stored = Math.min(count, chunksIn(record.size) - from)
      const chunks = stored <= 0 ? [] : await this.#readStored({ ...span, first: from, count: stored }, whole)
      // This pads with zeros. The extra byte is there because `concat` ignores the length for an empty list.
      return chunks && Buffer.concat([...chunks, new Uint8Array(1)], count * chunkBytes)
    }
    const wanted = index < dataPieces ? [index] : Array.from({ length: dataPieces }, (_, data) => data)
    const data = await Promise.all(wanted.map(readDataPiece))
    if (data.includes(undefined)) return undefined
    return splitIntoChunks(index < dataPieces ? (data[0] as Uint8Array) : this.#rebuild(data, index))
  }

  /** Rebuilds chunks of an erasure-coded piece from any six others. */
  async #rebuildPiece(span: Span, index: number): Promise<Uint8Array[] | undefined> {
    const candidates = [
      ...new Set(this.#byPreference(span.record.pieces).map((piece) => piece.index)),
    ].filter((each) => each !== index)
    const found = Array.from<Uint8Array | undefined>({ length: allPieces })
    const fetchOne = async (): Promise<boolean> => {
      for (let other = candidates.shift(); other !== undefined; other = candidates.shift()) {
        const chunks = await this.#readStored(span, other)
        if (chunks === undefined) continue
        found[other] = Buffer.concat(chunks)
        return true
      }
      return false
    }
    const fetched = await Promise.all(Array.from({ length: dataPieces }, fetchOne))
    return fetched.includes(false) ? undefined : splitIntoChunks(this.#rebuild(found, index))
  }

  #rebuild(pieces: readonly (Uint8Array | undefined)[], index: number): Uint8Array {
    this.#code ??= new ReedSolomon(dataPieces, parityPieces)
    return this.#code.rebuild(
      Array.from({ length: allPieces }, (_, i) => pieces[i]),
      [index],
    )[0] as Uint8Array
  }

  /** Sorts pieces for reading. Recently failed nodes go last, then damaged pieces, then other nodes than this one. */
  #byPreference(pieces: readonly Piece[]): Piece[] {
    const { shunned } = this.#link
    const cost = ({ node, isDamaged }: Piece): number =>
      (shunned.includes(node) ? 4 : 0) + (isDamaged === true ? 2 : 0) + (node === this.#self ? 0 : 1)
    // Nodes at about the same distance keep the record's order, which varies between blocks and so spreads the load.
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
  /** The errors of the nodes tried so far. */
  readonly failures: AlthingError[]
}

function splitIntoChunks(bytes: Uint8Array): Uint8Array[] {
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
