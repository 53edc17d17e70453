import { type ByteString, byteStringFromText } from '../../../core/base/bytes.ts'
import type { BlobAttributes, BlobInfo, BlobPart } from '../../../core/contracts/blobs.ts'
import { blobsPrefix } from '../../../core/contracts/file-marks.ts'
import { chunkBytes, chunksIn } from '../adapters/checked-chunks.ts'

/**
 * A cluster's blob metadata, as JSON in the default store. A write's random id, `content`, starts its blocks' ids.
 *
 *     objects/KEY            the blob: its attributes, and its blocks in order
 *     blocks/CONTENT.PART.N  which nodes hold the block; deleted in one transaction with the blob
 *     open/CONTENT           a write or upload in flight; while it exists, no node deletes its files
 *     parts/CONTENT/NUMBER   a part of an upload
 *     fences/NAME            the greatest token
 *     holds/ID               a backup in progress; while it exists, no node deletes any file
 *     settings
 */
export const blobKeys = {
  object: (key: string): ByteString => `${blobsPrefix}objects/${byteStringFromText(key)}`,
  /** Given only a content id, this is the prefix of all its blocks. */
  block: (id: string): ByteString => `${blobsPrefix}blocks/${id}`,
  open: (content: string): ByteString => `${blobsPrefix}open/${content}`,
  parts: (content: string): ByteString => `${blobsPrefix}parts/${content}/`,
  fence: (name: string): ByteString => `${blobsPrefix}fences/${byteStringFromText(name)}`,
  hold: (id: string): ByteString => `${blobsPrefix}holds/${id}`,
  settings: `${blobsPrefix}settings`,
} as const

/** For each block: its id without the content id, and its size. */
export type BlockList = readonly (readonly [suffix: string, size: number])[]

export interface ObjectRecord extends Omit<BlobInfo, 'key'> {
  readonly content: string
  readonly blocks: BlockList
}

export interface PartRecord extends BlobPart {
  readonly blocks: BlockList
}

export interface OpenRecord extends BlobAttributes {
  readonly key: string
  readonly isUpload: boolean
  readonly startedMs: number
}

export const dataPieces = 6
export const parityPieces = 3
export const allPieces = dataPieces + parityPieces
/** The `index` of a piece that is a whole replica. */
export const whole = -1

/** One file on one node: a replica of a block, or one of its erasure-coded pieces. */
export interface Piece {
  readonly node: number
  /** {@link whole}, or the number of a data or parity piece. Data piece `i` is the `i`-th sixth, zero-padded. */
  readonly index: number
  // The record's mod revision when the piece was requested, or else the writer's attempt number. Once the record is
  // newer than this and does not list the piece, it never will.
  readonly generation: number
  /** Set when its node has found the piece damaged or missing. Its intact chunks may still be needed. */
  readonly isDamaged?: boolean
}

export interface BlockRecord {
  readonly id: string
  readonly size: number
  readonly writtenMs: number
  /** Either whole replicas or erasure-coded pieces, never both. */
  readonly pieces: readonly Piece[]
}

export const contentIdForm = /^[0-9a-f]{24}$/
export const blockIdForm = /^[0-9a-f]{24}\.[0-9a-z]{1,16}\.\d{1,9}$/

export function contentOf(block: string): string {
  return block.slice(0, 24)
}

export function isCoded({ pieces }: BlockRecord): boolean {
  return pieces.some(({ index }) => index !== whole)
}

export function pieceBytes(blockBytes: number, index: number): number {
  return index === whole ? blockBytes : Math.ceil(chunksIn(blockBytes) / dataPieces) * chunkBytes
}

/** The name that a piece's checksums cover. It is the same for all its replicas. */
export function pieceName(block: string, index: number): string {
  return `${block}_${index === whole ? 'copy' : index}`
}

export function fileName(block: string, { index, generation }: Pick<Piece, 'index' | 'generation'>): string {
  return `${pieceName(block, index)}_${generation}.block`
}

/** Returns `undefined` for a file that is not a piece. */
export function parseFileName(
  name: string,
): { block: string; index: number; generation: number } | undefined {
  const [, block = '', index = '', generation = ''] = /^(.+)_(copy|[0-8])_(\d{1,16})\.block$/.exec(name) ?? []
  if (!blockIdForm.test(block)) return undefined
  return { block, index: index === 'copy' ? whole : Number(index), generation: Number(generation) }
}
